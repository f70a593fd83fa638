# shellcheck shell=bash disable=SC2154
# Installs the C compiler, the lab's tools and MySQL. Sourced by tests/run.sh, which sets $target and $tier.

# The process that installs the lab's tools during the build.
installer=

# as_root COMMAND...: the lab makes network namespaces.
as_root() {
    if [ "$(id -u)" = 0 ]; then "$@"; else sudo --preserve-env env "PATH=$PATH" "$@"; fi
}

# The build needs a C compiler, and the unit tests need OpenSSH's client.
# Cargo downloads the libraries meanwhile, and the build reports a failed download.
install_basic_tools() {
    ! type cc ssh ssh-keygen >/dev/null 2>&1 || return 0
    cargo fetch --quiet --target "$(rustc --print host-tuple)" 2>/dev/null &
    local download=$! status=0
    deploy/install-tools.sh --fast || status=$?
    wait "$download" || true
    return "$status"
}

# apt uses only one core, so it runs in the background. sudo asks for its password before that.
start_installer() {
    as_root true || refuse "the cases on real servers need root or sudo; tests/run.sh fast needs neither"
    case $tier in
    default | rest) deploy/install-tools.sh --tests & ;;
    *) deploy/install-tools.sh --all-tests & ;;
    esac
    installer=$!
}

# An interrupted apt leaves packages half installed, so a failed run waits for the installer.
let_installer_end() {
    if [ -n "$installer" ] && kill -0 "$installer" 2>/dev/null; then
        say "waiting for the installation of the lab's tools"
        wait "$installer" || true
    fi
}

install_servers() {
    say "the lab's servers"
    wait "$installer"
    installer=
    as_root "$target/debug/conclave-lab" install
}

# It needs the tools of the installer.
check_scripts() {
    shellcheck tests/run.sh tests/run/*.sh tests/cases/tutorial/{,year/}*.sh tests/lab/drivers/*.sh deploy/*.sh deploy/package/*.sh \
        deploy/compose/*.sh tests/cases/compose/*.sh \
        deploy/ansible/roles/conclave/files/*.sh src/config/orchestrator/hook.sh
    shellcheck --source-path=SCRIPTDIR src/adapters/ssh/sh/*.sh
    # These scripts expand the variables of a remote command on the local host.
    shellcheck --exclude=SC2029 tests/cases/tutorial/year/{reviews,mariadb/*}/*.sh
    check_javascript
}

# Debian 12's own ESLint cannot parse the page's syntax, so npm installs the release that tests/eslint pins.
check_javascript() {
    local home=$target/eslint
    mkdir -p "$home"
    cp tests/eslint/{package.json,eslint.config.mjs} "$home"
    if ! cmp -s tests/eslint/package-lock.json "$home/installed.json"; then
        cp tests/eslint/package-lock.json "$home"
        (cd "$home" && npm ci --include=dev --ignore-scripts --no-audit --no-fund --loglevel=error >/dev/null)
        cp tests/eslint/package-lock.json "$home/installed.json"
    fi
    "$home/node_modules/.bin/eslint" --config "$home/eslint.config.mjs" --max-warnings=0 src
}
