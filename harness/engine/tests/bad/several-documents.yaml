---
name: x
---
name: y
