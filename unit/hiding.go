package unit

import "strings"

// InaccessibleAbove returns the line of InaccessiblePaths= that covers a directory of the machine, and
// the path in that line. systemd mounts nothing below such a path.
func (f *File) InaccessibleAbove(dir string) (line int, path string, found bool) {
	for _, key := range []string{"InaccessiblePaths", "InaccessibleDirectories"} {
		for _, v := range f.Values("Service", key) {
			for _, p := range pathsIn(v.Text) {
				if f.covers(p, dir) {
					return v.Line, p, true
				}
			}
		}
	}
	return 0, "", false
}

// MountsOver says whether the service's sandbox has another file system above a directory of the machine,
// and doesn't bind that directory back.
func (f *File) MountsOver(dir string) bool {
	isCovered := false
	for _, p := range f.pathList("TemporaryFileSystem") {
		isCovered = isCovered || f.covers(p, dir)
	}
	for _, key := range []string{"BindPaths", "BindReadOnlyPaths"} {
		for _, v := range f.Values("Service", key) {
			words, _ := splitWords(v.Text, true) // Check reports what is wrong
			for _, w := range words {
				source, rest, hasTarget := strings.Cut(strings.TrimPrefix(w.text, "-"), ":")
				target, _, _ := strings.Cut(rest, ":")
				isOntoItself := !hasTarget || target == source
				if isOntoItself && f.hostPath(source+"/") == dir {
					return false
				}
				isCovered = isCovered || !isOntoItself && f.covers(target, dir)
			}
		}
	}
	return isCovered
}

// covers says whether a path in a setting is dir, or a directory above it.
func (f *File) covers(written, dir string) bool {
	tree := f.hostPath(written + "/") // with the slash, %S alone is expanded too
	return written != "" && isWithin(dir, strings.TrimSuffix(tree, "/"))
}
