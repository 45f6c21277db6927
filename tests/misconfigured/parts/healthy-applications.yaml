# The healthy twin of the clusters with a misconfigured application or webhook.
extends: stacked-3
workload:
  - sh-cgi
  - ./corrected.yaml
  - command: ./install-webhook.sh 2
  - command: ./on.sh ./tag-image.sh master1 master2 master3
  - command: ./correct-applications.sh
