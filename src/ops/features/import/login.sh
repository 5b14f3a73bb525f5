# Prints the directory in which this user can keep zkctl's files, if there is one.
if is_usable_directory "$(state_directory)"; then echo "base $(state_directory)"; fi
