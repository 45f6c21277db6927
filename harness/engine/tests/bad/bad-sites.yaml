name: bad-sites
topology:
  extends: stacked-3
  service-addresses: 172.27.11.192/26
always:
  - http: { outage-below: 10s }
  - http: { url: "http://master1/", ingress: shop, outage-below: 10s }
  - http: { ingress: shop, from: master1, path: health, outage-below: 10s }
  - http: { ingress: shop, ca: bad-sites.yaml, outage-below: 10s }
  - http: { ingress: shop, ca: ca.pem, insecure: true, outage-below: 10s }
  - http: { url: "http://192.0.2.240/", outage-below: 10s }
  - sites: { outage-below: 1s, rate: 1, exclude: ["https://shop.example.com/"] }
  - sites: { error-rate-below: 1%, exclude: service/mail }
repeat: per-worker
steps:
  - kill: holder-of ingress/Shop
