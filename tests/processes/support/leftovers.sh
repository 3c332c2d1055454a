# Reads lines of the form "KIND NAME" until its input ends, and then removes these objects, the newest first. See leftovers.rs.
tac | while read -r kind name; do
    case $kind in
    folder)
        [ -d "$name" ] || continue
        # The processes of a test have a data directory in its folder as an argument.
        printf '%s/\n' "$name" | grep --files-with-matches --text --fixed-strings --file - /proc/[0-9]*/cmdline |
            while IFS=/ read -r _ _ pid _; do kill -KILL "$pid"; done
        rm -rf --one-file-system "$name"
        ;;
    mount) umount --lazy "$name" ;;
    namespace) ip netns del "$name" ;;
    esac
done
