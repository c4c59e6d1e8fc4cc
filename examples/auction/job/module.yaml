kind: weir.v1/job
spec:
  name: auction
  compatibility: 0.7.0
  restorePoints: {keepInput: true}
  config: {salesTable: false} # see ../postgres.yaml
  http:
    auth: {issuer: "${env:AUCTION_ISSUER}", audience: "urn:weir:auction"}
    cors: {origins: ["${env:AUCTION_PAGE}"]}
    rateLimit: {requests: 200, per: 10s}
    private: [auction/activity]
    rules: # everything else is closed to end users, including starting a payment
      auction/catalog#view: anonymous
      auction/lot#view: anonymous
      auction/lot#sell: true
      auction/lot#bid: true
      auction/lot#close: true # the handler checks the seller, who is in the lot's state
      auction/payment#signal.pay: key.split(":", 2)[1] == claims.sub # the key is LOT:WINNER
      auction/payment#result: key.split(":", 2)[1] == claims.sub
---
kind: weir.v1/module
spec: {file: auction.wasm}
---
kind: weir.v1/service
spec: {id: backoffice, url: "${env:AUCTION_BACKOFFICE}"}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: house
  address: embedded
  startupPosition: {type: earliest}
  topics:
    - {topic: lots, create: true, targets: [auction/lot#consign]}
    - {topic: phone-bids, create: true, targets: [auction/lot#phone-bid]}
---
kind: io.statefun.kafka.v1/egress
spec: {id: events, address: embedded, topic: auction-events, create: true}
