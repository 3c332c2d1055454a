#!/bin/sh
# Backs this device up with restic. It finds its settings beside itself, so the directory can be anywhere.
#
#   backup.sh install [--recovery-key FILE]   create the repository, and run the backup on its schedule; needs root
#   backup.sh uninstall                       end the schedule; the password stays
#   backup.sh init                            create the repository, without a schedule
#   backup.sh                                 back up now, then apply the retention
#   backup.sh add-recovery-key [FILE]         add a second password, and print it or save it in FILE
#   backup.sh snapshots                       list the backups
#   backup.sh restore DIRECTORY [SNAPSHOT]    restore the latest backup, or another one, below DIRECTORY
#   backup.sh restic ARGUMENT...              run restic with this repository
#
# The password is that of RESTIC_PASSWORD, RESTIC_PASSWORD_FILE or RESTIC_PASSWORD_COMMAND, or else the file `password`.
# init and install need such a password only for a repository that exists. They add a key for the device's own one.
# Exit codes: 0 success, 1 failure, 2 wrong usage, 3 the backup lacks some files, 75 another backup is running.
set -eu
kit=$(CDPATH='' cd -- "$(dirname -- "$0")" && pwd -P)
# The retention applies only to snapshots with this tag, and not to imported or manual ones.
tag=bursar-kit
periods='daily weekly monthly yearly'
# How long restic may take to open or create the repository, and to stop after a signal.
setup_seconds=300
stop_seconds=60

say() { printf '%s\n' "$*" >&2; }
fail() { say "error: $*"; exit 1; }
usage() { sed -n '4,/^set /s/^# \{0,1\}//p' "$kit/backup.sh"; }
misused() { say "error: wrong command or arguments"; usage >&2; exit 2; }

# The lines of a file, also if an editor has added a byte order mark or carriage returns. No file is run as code.
lines() { LC_ALL=C sed "1s/^$(printf '\357\273\277')//" "$1" | tr -d '\r'; echo; }
value() { lines "$1" | sed -n "s/^ *$2 *= *//p" | sed 's/ *$//' | tail -n 1; }
setting() { value "$kit/settings.txt" "$1"; }

# A misspelt key must not leave a shorter retention in force.
check_settings() {
    wrong=$(lines "$1" | grep -vE -m 1 '^ *(#.*|(name|schedule) *=.*|(time-limit-seconds|keep-(daily|weekly|monthly|yearly)) *= *(0|[1-9][0-9]{0,8}) *)?$') &&
        fail "cannot read \"$wrong\" in $1: the key is unknown, or its value is no whole number"
    for key in time-limit-seconds keep-daily keep-weekly keep-monthly keep-yearly; do
        [ -n "$(value "$1" $key)" ] || fail "$key is missing in $1"
    done
}

keeps_all() (for period in $periods; do [ "$(value "$1" "keep-$period")" -eq 0 ] || exit 1; done)

find_restic() {
    # A timer has another PATH than the shell of the installation.
    if [ -x "$kit/restic" ]; then program=$kit/restic; else program=$(command -v restic) || fail "restic is not installed. Install it, then try again"; fi
    unset RESTIC_REPOSITORY_FILE
    RESTIC_REPOSITORY=$(value "$kit/bursar.env" RESTIC_REPOSITORY)
    [ -n "$RESTIC_REPOSITORY" ] || fail "cannot read the credential in $kit/bursar.env. Run this as its owner"
    export RESTIC_REPOSITORY
}

has_given_password() { [ -n "${RESTIC_PASSWORD:-}${RESTIC_PASSWORD_FILE:-}${RESTIC_PASSWORD_COMMAND:-}" ]; }

use_password() {
    if ! has_given_password && [ -f "$kit/password" ]; then export RESTIC_PASSWORD_FILE="$kit/password"; fi
}

new_password() { od -A n -N 24 -t x1 /dev/urandom | tr -d ' \n'; echo; }

# Writes standard input to a private file, which is complete when it has its name.
save() { (umask 077; cat >"$1.new" && flush "$1.new" && mv -f "$1.new" "$1" && flush "$(dirname -- "$1")"); }
# Only some systems can limit it to a file. Otherwise it waits for all disks.
flush() { sync -- "$1" 2>/dev/null || sync; }

run() { "$program" --cacert "$kit/ca.crt" "$@"; }

# Like run, but stops restic at the time in $deadline. restic can wait for ever after a refused upload.
run_limited() {
    "$program" --cacert "$kit/ca.crt" "$@" &
    job=$!
    (
        left=$((deadline - $(date +%s)))
        trap 'kill "$pause" 2>/dev/null; exit' TERM
        sleep $((left > 0 ? left : 0)) >/dev/null 2>&1 & pause=$!
        wait "$pause"
        say "error: restic has exceeded its time limit"
        kill -INT "$job"
        sleep $stop_seconds >/dev/null 2>&1 & pause=$!
        wait "$pause"
        kill -KILL "$job"
    ) 9<&- >/dev/null &
    watchdog=$!
    trap 'kill -INT "$job" 2>/dev/null; wait "$job"; kill "$watchdog" 2>/dev/null; exit 1' INT TERM
    status=0
    wait "$job" || status=$?
    trap - INT TERM
    kill "$watchdog" 2>/dev/null || true
    return "$status"
}

# The lock ends with the processes that hold it, so a crash leaves none behind. macOS has perl, but no flock.
lock() {
    exec 9<"$kit"
    if command -v flock >/dev/null; then
        flock -n 9 && return
    elif command -v perl >/dev/null; then
        perl -e 'open(my $kit, "<&=", 9) or exit 0; flock($kit, 6) or exit 1' && return
    else
        return 0
    fi
    say "another backup is running"
    exit 75
}

run_briefly() { deadline=$(($(date +%s) + setup_seconds)); run_limited "$@"; }
with_password_file() { (unset RESTIC_PASSWORD RESTIC_PASSWORD_COMMAND; export RESTIC_PASSWORD_FILE="$1"; shift; "$@"); }
opens() { run_briefly cat config >/dev/null 2>&1; }

create_repository() {
    run_briefly init >/dev/null ||
        fail "cannot open or create the repository, see above. If it exists already, the password is wrong. Set RESTIC_PASSWORD_FILE to the file of its recovery key, or RESTIC_PASSWORD to its password, and try again"
    say "created the repository"
}

# Makes the password in a file open the repository. That file is never replaced, and a given password is never stored.
# A backup does not call this: a missing repository must be an error there, and no new start.
init() {
    [ -f "$1" ] || new_password | save "$1"
    if with_password_file "$1" opens; then return; fi
    if ! has_given_password; then
        with_password_file "$1" create_repository
        return
    fi
    opens || create_repository
    run_briefly key add --new-password-file "$1" >/dev/null || fail "cannot add a key for this device"
    say "added a key for this device, whose password is in $1"
}

back_up() {
    [ -f "$kit/paths.txt" ] || fail "$kit/paths.txt is missing. Write the paths to back up into it, one on each line"
    use_password
    has_given_password || fail "there is no password. Run $kit/backup.sh init. If the repository exists already, first set RESTIC_PASSWORD to its password or its recovery key"
    check_settings "$kit/settings.txt"
    deadline=$(($(date +%s) + $(setting time-limit-seconds)))
    lock

    result=0
    found=0
    set --
    paths=$(lines "$kit/paths.txt")
    while IFS= read -r path; do
        case $path in
        '' | '#'*) continue ;;
        /) set -- "$@" --exclude /proc --exclude /sys --exclude /dev ;;
        /*) ;;
        *) fail "$path in $kit/paths.txt does not begin with /" ;;
        esac
        # restic would report success, also for the mount point of a missing disk.
        if [ ! -e "$path" ] || { [ -d "$path" ] && [ -z "$(ls -A "$path/")" ]; }; then
            say "warning: $path does not exist, or is empty"
            result=3
            continue
        fi
        found=1
        set -- "$@" "$path"
        # Of a link, restic saves only the link.
        if [ -L "$(dirname -- "$path")/$(basename -- "$path")" ]; then
            linked=$(cd -P -- "$path" 2>/dev/null && pwd -P || readlink -f -- "$path") || fail "cannot follow the link $path"
            set -- "$@" "$linked"
        fi
    done <<END
$paths
END
    [ $found -eq 1 ] || fail "none of the paths in $kit/paths.txt has files"
    [ ! -f "$kit/excludes.txt" ] || set -- "$@" --exclude-file "$kit/excludes.txt"

    # Removes only the locks of processes that have ended.
    run_limited unlock >/dev/null || fail "cannot open the repository, see above. If the server has refused it, an operator sees the cause with: bursar device show. If the password is wrong, set RESTIC_PASSWORD to the recovery key, and run $kit/backup.sh init"
    if [ $result -eq 0 ]; then coverage=all-paths; else coverage=paths-missing; fi
    run_limited backup --tag $tag --tag $coverage --exclude-caches "$@" || result=$?
    case $result in
    0) ;;
    3) say "warning: the backup lacks some files, so all older ones are kept"; exit 3 ;;
    *) fail "the backup has failed" ;;
    esac

    if keeps_all "$kit/settings.txt"; then return; fi
    set --
    for period in $periods; do set -- "$@" "--keep-$period" "$(setting "keep-$period")"; done
    run_limited forget --quiet --prune --tag $tag --keep-within 2d "$@" ||
        fail "the backup is complete, but old ones could not be removed"
}

add_recovery_key() {
    use_password
    [ -z "$1" ] || [ ! -e "$1" ] || fail "$1 exists already. Choose another file"
    key=$(new_password)
    # The file comes first, so that no key exists without its password.
    [ -z "$1" ] || printf '%s\n' "$key" | save "$1" || fail "cannot write $1. Check its directory"
    if ! printf '%s\n' "$key" | run key add --user recovery --new-password-file /dev/stdin >/dev/null; then
        [ -z "$1" ] || rm -f "$1"
        fail "cannot add the recovery key"
    fi
    if [ -n "$1" ]; then say "saved the recovery key in $1"; else printf '%s\n' "$key"; fi
    say "The recovery key opens all backups. Keep it away from this device: Bursar does not have it."
}

# Sets $name, $target and $manager.
find_installation() {
    [ "$(id -u)" -eq 0 ] || fail "only root can change the schedule. Run the command with sudo"
    name=$(setting name)
    case $name in '' | *[!a-z0-9-]*) fail "name in $kit/settings.txt is damaged" ;; esac
    target=/etc/bursar-backup/$name
    if [ ! -f "$kit/bursar-backup-$name.timer" ]; then
        fail "this directory has no schedule. Create one with: bursar credential add DEVICE --schedule daily --path PATH --out DIRECTORY"
    elif [ -d /run/systemd/system ]; then
        manager=systemd
    elif command -v launchctl >/dev/null; then
        manager=launchd
    else
        fail "this device has neither systemd nor launchd. Run $kit/backup.sh init, and call $kit/backup.sh from cron"
    fi
}

# The settings of this kit, with the longer retention of it and of the installation.
merged_settings() {
    lines "$kit/settings.txt" | grep -v '^ *\(keep-.*\)\{0,1\}$'
    for period in $periods; do
        count=$(setting "keep-$period")
        installed=$(value "$target/settings.txt" "keep-$period")
        [ "$count" -ge "$installed" ] || count=$installed
        if keeps_all "$kit/settings.txt" || keeps_all "$target/settings.txt"; then count=0; fi
        echo "keep-$period = $count"
    done
}

# A later kit never backs up less, or keeps less, than the installation that it replaces.
copy_to_target() {
    settings=$(lines "$kit/settings.txt")
    paths=$(lines "$kit/paths.txt")
    if [ -f "$target/settings.txt" ]; then
        check_settings "$target/settings.txt"
        settings=$(merged_settings)
        paths=$({ lines "$target/paths.txt"; lines "$kit/paths.txt"; } | awk 'NF && !seen[$0]++')
        say "note: the earlier paths and the longer retention stay. To reduce them, edit paths.txt and settings.txt in $target"
    fi
    printf '%s\n' "$paths" | save "$target/paths.txt"
    printf '%s\n' "$settings" | save "$target/settings.txt"
    for file in backup.sh bursar.env ca.crt "bursar-backup-$name.service" "bursar-backup-$name.timer" "bursar-backup-$name.plist"; do
        save "$target/$file" <"$kit/$file"
    done
    [ -f "$target/excludes.txt" ] || [ ! -f "$kit/excludes.txt" ] || save "$target/excludes.txt" <"$kit/excludes.txt"
    # The directory of the kit will be deleted.
    if [ "$program" = "$kit/restic" ]; then
        save "$target/restic" <"$program"
        chmod 700 "$target/restic"
    else
        ln -sf "$program" "$target/restic"
    fi
    chmod 700 "$target/backup.sh"
}

install_kit() {
    find_installation
    check_settings "$kit/settings.txt"
    (umask 077; mkdir -p "$target")
    [ -f "$target/password" ] || [ ! -f "$kit/password" ] || save "$target/password" <"$kit/password"
    # An earlier installation stays as it is until the new credential has worked.
    init "$target/password"
    [ "$kit" -ef "$target" ] || copy_to_target
    kit=$target
    unset RESTIC_PASSWORD RESTIC_PASSWORD_FILE RESTIC_PASSWORD_COMMAND
    use_password

    other_keys=$(($(run list keys | wc -l) - 1))
    if [ -n "$1" ]; then
        add_recovery_key "$1"
    elif [ $other_keys -le 0 ] && [ -t 0 ] && [ -t 1 ]; then
        printf 'If this device is lost, so is its password. Show a recovery key, to keep elsewhere? [Y/n] ' >&2
        read -r answer || answer=n
        case $answer in [nN]*) ;; *) add_recovery_key '' ;; esac
    elif [ $other_keys -le 0 ]; then
        say "warning: the password exists only on this device. Get a second one with: $kit/backup.sh add-recovery-key"
    fi

    unit=bursar-backup-$name
    if [ $manager = systemd ]; then
        install -m 644 "$kit/$unit.service" "$kit/$unit.timer" /etc/systemd/system
        systemctl daemon-reload
        systemctl enable --quiet "$unit.timer"
        systemctl restart "$unit.timer"
        systemctl start --no-block "$unit.service"
        say "installed in $kit. The first backup starts now; follow it with: journalctl -f -u $unit"
    else
        install -m 644 "$kit/$unit.plist" /Library/LaunchDaemons
        launchctl bootout "system/$unit" 2>/dev/null || true
        launchctl bootstrap system "/Library/LaunchDaemons/$unit.plist"
        say "installed in $kit. The first backup starts now; follow it with: tail -f /var/log/$unit.log"
        say "Give /bin/sh Full Disk Access in the system settings, or the backup lacks protected folders."
    fi
}

uninstall_kit() {
    find_installation
    unit=bursar-backup-$name
    if [ $manager = systemd ]; then
        systemctl disable --now --quiet "$unit.timer" || true
        rm -f "/etc/systemd/system/$unit.service" "/etc/systemd/system/$unit.timer"
        systemctl daemon-reload
    else
        launchctl bootout "system/$unit" || true
        rm -f "/Library/LaunchDaemons/$unit.plist"
    fi
    say "ended the schedule. $target stays, because it has the password"
}

# The ID of the newest snapshot that matches the options.
newest() { run snapshots --json "$@" | grep -o '"short_id":"[0-9a-f]*"' | tail -n 1 | cut -d '"' -f 4; }

# Without this, restic would ask for it several times.
require_password() {
    use_password
    if has_given_password; then return; fi
    [ -t 0 ] || fail "there is no password. Set RESTIC_PASSWORD_FILE to the file of the recovery key, or set RESTIC_PASSWORD"
    printf 'Password or recovery key: ' >&2
    trap 'stty echo' EXIT
    stty -echo
    IFS= read -r RESTIC_PASSWORD
    stty echo
    echo >&2
    export RESTIC_PASSWORD
}

restore() {
    # restic would overwrite newer files without a question.
    [ -z "$(ls -A -- "$1" 2>/dev/null)" ] || fail "$1 is not empty. Choose a new directory"
    require_password
    # After a disk has failed, the newest backup lacks exactly the files that are wanted.
    if [ -z "$2" ]; then
        complete=$(newest --tag $tag,all-paths)
        if [ -n "$complete" ] && [ "$complete" != "$(newest)" ]; then
            run snapshots --latest 1 >&2
            fail "the newest snapshot does not have all paths; $complete is the last one that has. Name a snapshot after the directory"
        fi
    fi
    run restore "${2:-latest}" --target "$1"
}

case ${1:-backup} in -h | --help | help) usage; exit ;; uninstall) ;; *) find_restic ;; esac
case ${1:-backup}:$# in
backup:[01]) back_up ;;
init:1) init "$kit/password"; say "If this device is lost, so is its password. Get a second one with: $kit/backup.sh add-recovery-key" ;;
install:1) install_kit '' ;;
install:3) [ "$2" = --recovery-key ] || misused; install_kit "$3" ;;
uninstall:1) uninstall_kit ;;
add-recovery-key:[12]) add_recovery_key "${2:-}" ;;
snapshots:1) require_password; run snapshots ;;
restore:[23]) restore "$2" "${3:-}" ;;
restic:*) shift; use_password; run "$@" ;;
*) misused ;;
esac
