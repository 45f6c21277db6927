//! Quorate: does failover of your highly available Kubernetes still work?
