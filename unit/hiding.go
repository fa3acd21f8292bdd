package unit

import "strings"

// InaccessibleAbove returns the line of InaccessiblePaths= that covers a directory of the machine, and
// the path in that line. systemd mounts nothing below such a path.
func (h HostPaths) InaccessibleAbove(dir string) (line int, path string, found bool) {
	for _, key := range []string{"InaccessiblePaths", "InaccessibleDirectories"} {
		for _, v := range h.file.Values("Service", key) {
			for _, p := range pathsIn(v.Text) {
				if h.covers(p, dir) {
					return v.Line, p, true
				}
			}
		}
	}
	return 0, "", false
}

// MountsOver says whether the service's sandbox has another file system above a directory of the machine,
// and doesn't bind that directory back.
func (h HostPaths) MountsOver(dir string) bool {
	isCovered := false
	for _, p := range h.list("TemporaryFileSystem") {
		isCovered = isCovered || h.covers(p, dir)
	}
	for _, key := range []string{"BindPaths", "BindReadOnlyPaths"} {
		for _, v := range h.file.Values("Service", key) {
			words, _ := splitWords(v.Text, true) // Check reports what is wrong
			for _, w := range words {
				source, rest, hasTarget := strings.Cut(strings.TrimPrefix(w.text, "-"), ":")
				target, _, _ := strings.Cut(rest, ":")
				isOntoItself := !hasTarget || target == source
				if isOntoItself && h.clean(source+"/") == dir {
					return false
				}
				isCovered = isCovered || !isOntoItself && h.covers(target, dir)
			}
		}
	}
	return isCovered
}

// covers says whether a path in a setting is dir, or a directory above it.
func (h HostPaths) covers(written, dir string) bool {
	tree := h.clean(written + "/") // with the slash, %S alone is expanded too
	return written != "" && isWithin(dir, strings.TrimSuffix(tree, "/"))
}
