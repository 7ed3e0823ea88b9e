apiVersion: v2
name: shop
description: What test_undo.py deletes.
version: 1.0.0
