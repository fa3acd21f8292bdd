package runtime

import (
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// linksMax is how many links the kernel follows for one path.
const linksMax = 40

// FollowLinks resolves the image's links in mount targets and in the working
// directory: Debian's /var/lock is /run/lock, which isn't there until it is made in
// what is mounted on /run. Make does no I/O; without this such a link must lead to
// something. Links inside mounts are not followed.
func (s *Spec) FollowLinks() {
	var targets []string
	for _, v := range s.Volumes {
		targets = append(targets, path.Clean(v.Target))
	}
	for _, t := range s.Tmpfs {
		targets = append(targets, path.Clean(t.Target))
	}
	for _, m := range s.Images {
		targets = append(targets, path.Clean(m.Target))
	}
	for _, d := range s.Devices {
		if !strings.HasPrefix(path.Clean(d.Target), "/dev/") {
			targets = append(targets, path.Clean(d.Target))
		}
	}
	if path.IsAbs(s.WorkDir) {
		targets = append(targets, path.Clean(s.WorkDir))
	}
	layers := s.Layers
	if s.RootFS != "" {
		layers = []string{s.RootFS}
	}
	places := slices.Clone(targets)
	for range 2 { // one may lead below another that comes later
		for i, target := range targets {
			covered := slices.Concat(places[:i], places[i+1:])
			places[i] = follow(target, covered, func(file string) string { return linkIn(layers, file) })
		}
	}
	s.places = map[string]string{}
	for i, target := range targets {
		s.places[target] = places[i]
	}
}

// place is where a target is, links followed.
func (s *Spec) place(target string) string {
	target = path.Clean(target)
	if found := s.places[target]; found != "" {
		return found
	}
	return target
}

// follow returns a path without links on the way: link says what one leads to, or
// nothing. What is covered is not looked into, and what leads to the container's own
// file systems stays as it was.
func follow(target string, covered []string, link func(file string) string) string {
	done, rest := "/", strings.Split(strings.Trim(target, "/"), "/")
	for links := 0; len(rest) > 0; {
		next := path.Join(done, rest[0])
		rest = rest[1:]
		if next != "/" && slices.Contains(covered, next) {
			done = path.Join(next, path.Join(rest...))
			break
		}
		to := link(next)
		if to == "" {
			done = next
			continue
		}
		if links++; links > linksMax {
			return target
		}
		if path.IsAbs(to) {
			done = "/"
		}
		rest = append(strings.Split(strings.Trim(to, "/"), "/"), rest...)
	}
	for _, own := range []string{"/proc", "/sys", "/dev"} {
		if _, inside := below(own, done); inside || done == "/" {
			return target
		}
	}
	return done
}

// linkIn returns the target of the link at a path in layers, bottom first; it is
// empty when there is no link. The path's parents must not be links.
func linkIn(layers []string, file string) string {
	parts := strings.Split(strings.Trim(file, "/"), "/")
	for _, at := range slices.Backward(layers) {
		hides := false
		for i, part := range parts {
			at += "/" + part
			var st unix.Stat_t
			if unix.Lstat(at, &st) != nil {
				break // a lower layer may have it
			}
			if st.Mode&unix.S_IFMT == unix.S_IFDIR && i < len(parts)-1 {
				hides = hides || opaque(at)
				continue
			}
			buf := make([]byte, unix.PathMax)
			if n, err := unix.Readlink(at, buf); err == nil && i == len(parts)-1 {
				return string(buf[:n])
			}
			return "" // it is something else, or a whiteout
		}
		if hides {
			return ""
		}
	}
	return ""
}

// opaque says whether a directory of a layer hides what lower layers have in it.
func opaque(dir string) bool {
	value := make([]byte, 1)
	for _, name := range []string{"trusted.overlay.opaque", "user.overlay.opaque"} {
		if n, err := unix.Lgetxattr(dir, name, value); err == nil && n == 1 && value[0] == 'y' {
			return true
		}
	}
	return false
}
