#!/bin/bash
# kind: fault
# The primary's host loses power with a tail.
old=$(primary)
deafen "$old"
lab power-off "$old"
await has_failed_over "$old"
lab power-on "$old"
ssh -n "$old" 'while ip rule delete priority 77 2>/dev/null; do :; done'
returns_by rewind
