apiVersion: v2
name: wmall-store
description: A storage cluster for chain data, and the validators of a chain that is archived in it
type: application
version: 0.2.0
appVersion: 0.2.0
