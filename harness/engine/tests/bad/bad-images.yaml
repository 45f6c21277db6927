extends: single
images:
  - Shop:dev
  - shop@sha256:0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a
  - missing.tar
  - images/text.tar
  - { name: shop }
