apiVersion: v2
name: wmall-store
description: A distributed storage cluster, with optional validators for a BFT ledger that archives to it
type: application
version: 0.5.0
appVersion: 0.5.0
