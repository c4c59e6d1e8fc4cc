---
# Append this file to job/module.yaml, and set salesTable to true there.
kind: weir.v1/postgres-egress
spec: {id: sales, url: "${env:AUCTION_POSTGRES}", table: sales}
