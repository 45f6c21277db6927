version: 4.1.1
