# Runs the scenarios on containers for every push and merge request, and on virtual machines in
# scheduled pipelines. To use it, add `include: .gitlab/failover.yml` to .gitlab-ci.yml.
#
# A scenario gets root access to its runner. That is safe for merge requests, because GitLab throws
# a hosted runner away after the job. So never give `failover` secrets, a cluster of your own or a
# runner of your own.

.failover:
  image: buildpack-deps:trixie-curl
  variables:
    # The folder or address of a release of Quorate, or a checkout to build.
    QUORATE_FROM: "."
    QUORATE_SCENARIOS: kill-master2
    # Options of `quorate run`, such as `-n 3`.
    QUORATE_OPTIONS: ""
  script:
    - bash ci/pipeline install
    - bash ci/pipeline allow-docker
    - bash ci/pipeline setup
    - bash ci/pipeline restore-cache
    - bash ci/pipeline run
  after_script:
    - bash ci/pipeline report
  artifacts:
    when: always
    expire_in: 30 days
    expose_as: failover reports
    paths:
      - quorate-job/reports/
    reports:
      junit: quorate-job/reports/junit.xml

failover:
  extends: .failover
  tags: [saas-linux-small-amd64]
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
    - if: $CI_PIPELINE_SOURCE == "push" && $CI_OPEN_MERGE_REQUESTS == null
  timeout: 90m
  interruptible: true
  after_script:
    - bash ci/pipeline report
    - bash ci/pipeline save-cache
  cache:
    key: quorate
    when: always
    paths:
      - quorate-job/cache/

# GitLab does not promise KVM on its hosted runners, so this needs a runner of your own with the
# executor `shell`. Mark it as protected, so that merge requests cannot use it.
failover on virtual machines:
  extends: .failover
  tags: [kvm]
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"
  timeout: 6h
  variables:
    QUORATE_PROVIDER: libvirt
    QUORATE_SCENARIOS: --suite
