include: .gitlab/failover.yml

# Here, the jobs build Quorate from the checkout. The runner of the nights needs these tools too.
failover:
  image: rust:1-trixie
  before_script:
    - apt-get update && apt-get install --yes jq python3-venv

# Lints and tests Quorate's own code.
check:
  image: rust:1-trixie
  tags: [saas-linux-medium-amd64]
  rules: !reference [failover, rules]
  timeout: 150m
  interruptible: true
  script:
    - rustup component add clippy rustfmt
    - curl --fail --location --output /usr/local/bin/micromamba https://github.com/mamba-org/micromamba-releases/releases/latest/download/micromamba-linux-64
    - chmod +x /usr/local/bin/micromamba
    - ci/pipeline allow-docker
    - .ci/run
  artifacts:
    when: always
    expire_in: 30 days
    reports:
      junit: target/nextest/*/junit.xml
