extends: circle-b
