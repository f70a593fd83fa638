#!/bin/bash
# kind: fault
# The primary's host loses power with a tail.
old=$(primary)
deafen "$old"
lab power-off "$old"
await has_failed_over "$old"
lab power-on "$old"
reconnect "$old"
returns_by rewind
