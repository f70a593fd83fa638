#!/usr/bin/env bash
# Checks Cargo.lock against deny.toml: the licences, the bans, the sources, and RustSec's advisories. It needs cargo-deny.
#
# Exit codes: 0 all is well, 1 a check has failed, 3 all else is well, but the list of advisories could not be fetched.
set -euo pipefail
cd "$(dirname "$0")/.."

if ! command -v cargo-deny >/dev/null; then
    echo "check-dependencies.sh: cargo-deny is missing; run cargo install --locked cargo-deny" >&2
    exit 1
fi
cargo-deny --locked check licenses bans sources || exit 1
if ! cargo-deny fetch db; then
    echo "The advisories were NOT checked, because RustSec's list could not be fetched."
    exit 3
fi
cargo-deny --locked check advisories || exit 1
echo "RustSec's list, fetched on $(date -u +%F), has no advisory for these dependencies, apart from those in SECURITY.md."
