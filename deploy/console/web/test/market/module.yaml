kind: weir.v1/job
spec:
  name: market
  http:
    requestHeaders: [X-Note]
    auth: { issuer: "SERVICE", audience: market }
    private: [market/volume]
    rules:
      market/lot#bid: anonymous
      market/lot#get: anonymous
      market/lot#pay: anonymous
      market/profile: claims.sub == key
      market/checkout: anonymous
      market/shipment: anonymous
---
kind: weir.v1/module
spec:
  file: market.wasm
  retry: { attempts: 1 }
---
kind: weir.v1/service
spec:
  id: payments
  url: SERVICE
  retry: { backoff: 1h, maxBackoff: 1h }
