name: "x
steps: [
