# The logic is in ci/pipeline. Inputs reach it only through the environment, so they never become
# shell code.
name: Quorate
description: Test whether a highly available Kubernetes cluster survives failures
branding:
  icon: zap-off
  color: blue

inputs:
  scenarios:
    description: Names from `quorate scenarios`, files and patterns, separated by spaces
    default: ""
  options:
    description: Options of `quorate run`, separated by spaces, such as `--suite` or `-n 3`
    default: ""
  provider:
    description: docker for containers, or libvirt or virtualbox for virtual machines
    default: docker
  from:
    description: The folder or address of a release of Quorate, or a checkout to build
    default: ""
  name:
    description: The name of the uploaded reports and of the cache. Each job needs its own
    default: quorate

outputs:
  exit-code:
    description: 0 passed, 1 failed, 2 broken, 3 worse than the baseline, 130 interrupted
    value: ${{ steps.report.outputs.exit-code }}
  reports:
    description: The folder with summary.md, junit.xml and the evidence of each run
    value: ${{ steps.report.outputs.reports }}

runs:
  using: composite
  steps:
    - name: Install Quorate
      shell: bash
      run: bash "$GITHUB_ACTION_PATH/ci/pipeline" install
      env:
        QUORATE_FROM: ${{ inputs.from }}

    - name: Set up the host
      shell: bash
      run: bash "$GITHUB_ACTION_PATH/ci/pipeline" setup
      env:
        QUORATE_PROVIDER: ${{ inputs.provider }}

    # A self-hosted runner keeps its cache on its own disk.
    - name: Download the cache
      if: runner.environment == 'github-hosted'
      uses: actions/cache/restore@v5
      with:
        path: ${{ runner.temp }}/quorate-job/cache
        key: quorate/${{ inputs.name }}/${{ inputs.provider }}/${{ runner.arch }}/
        restore-keys: quorate/${{ inputs.name }}/${{ inputs.provider }}/${{ runner.arch }}/

    - name: Unpack the cache
      if: runner.environment == 'github-hosted'
      shell: bash
      run: bash "$GITHUB_ACTION_PATH/ci/pipeline" restore-cache

    - name: Run the scenarios
      shell: bash
      run: bash "$GITHUB_ACTION_PATH/ci/pipeline" run
      env:
        QUORATE_SCENARIOS: ${{ inputs.scenarios }}
        QUORATE_OPTIONS: ${{ inputs.options }}
        QUORATE_PROVIDER: ${{ inputs.provider }}

    - name: Show the summary
      id: report
      if: always()
      shell: bash
      run: bash "$GITHUB_ACTION_PATH/ci/pipeline" report

    - name: Upload the reports
      if: always()
      uses: actions/upload-artifact@v7
      with:
        name: ${{ inputs.name }}
        path: ${{ runner.temp }}/quorate-job/reports
        retention-days: 30

    - name: Pack the cache
      id: pack
      if: ${{ !cancelled() && runner.environment == 'github-hosted' }}
      shell: bash
      run: bash "$GITHUB_ACTION_PATH/ci/pipeline" save-cache

    # GitHub never replaces a cache, so each upload has a new key. The newest one is restored.
    - name: Upload the cache
      if: ${{ !cancelled() && steps.pack.outputs.changed == 'true' }}
      uses: actions/cache/save@v5
      with:
        path: ${{ runner.temp }}/quorate-job/cache
        key: quorate/${{ inputs.name }}/${{ inputs.provider }}/${{ runner.arch }}/${{ github.run_id }}-${{ github.run_attempt }}
