#!/bin/sh
# A rustdoc that writes JSON for cargo-semver-checks. Only rustdoc gets the unstable options, so no build script sees them.
RUSTC_BOOTSTRAP=1 exec rustdoc -Zunstable-options --output-format json --document-private-items --document-hidden-items --cap-lints allow "$@"
