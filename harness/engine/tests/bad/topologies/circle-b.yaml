extends: circle-a
