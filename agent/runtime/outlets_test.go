package runtime

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestFacts_Judge(t *testing.T) {
	const terminal, null = unix.S_IFCHR | 0o620, unix.S_IFCHR | 0o666
	for _, c := range []struct {
		name           string
		f              outletInfo
		root, handOver bool
		want           outlet
	}{
		{"closed", outletInfo{}, true, false, asItIs},
		{"a unit's stream", outletInfo{mode: unix.S_IFSOCK | 0o777, journal: true, mine: true}, true, true, readFor},
		{"a unit's stream, and nsrun stays", outletInfo{mode: unix.S_IFSOCK | 0o777, journal: true, mine: true}, true, false, readFor},
		{"a unit's stream, without root", outletInfo{mode: unix.S_IFSOCK | 0o777, journal: true}, false, false, copied},
		{"the connection of a unit that was started for it", outletInfo{mode: unix.S_IFSOCK | 0o777}, true, true, asItIs},
		{"a socket of a program that has started nsrun", outletInfo{mode: unix.S_IFSOCK | 0o777, mine: true}, true, false, copied},
		{"StandardOutput=append:", outletInfo{mode: unix.S_IFREG | 0o644, mine: true}, true, true, readFor},
		{"StandardOutput=null", outletInfo{mode: null, mine: true}, true, true, asItIs},
		{"StandardOutput=tty", outletInfo{mode: terminal, mine: true}, true, true, asItIs},
		{"behind a pipe", outletInfo{mode: unix.S_IFIFO | 0o600, pipe: true, mine: true}, true, false, openedUp},
		{"behind a pipe, without root", outletInfo{mode: unix.S_IFIFO | 0o600, pipe: true, mine: true}, false, false, openedUp},
		{"behind somebody else's pipe, without root", outletInfo{mode: unix.S_IFIFO | 0o600, pipe: true}, false, false, copied},
		{"a pipe with a name keeps its mode", outletInfo{mode: unix.S_IFIFO | 0o600, mine: true}, true, false, copied},
		{"a file", outletInfo{mode: unix.S_IFREG | 0o644, mine: true}, true, false, copied},
		{"a file that is everybody's", outletInfo{mode: unix.S_IFREG | 0o666, mine: true}, true, false, copied},
		{"StandardOutput=append: to a file that is everybody's", outletInfo{mode: unix.S_IFREG | 0o666, mine: true}, true, true, readFor},
		{"a file, without root", outletInfo{mode: unix.S_IFREG | 0o644, mine: true}, false, false, copied},
		{"a terminal", outletInfo{mode: terminal, mine: true}, true, false, copied},
		{"a terminal, without root", outletInfo{mode: terminal, mine: true}, false, false, asItIs},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := c.f.judge(c.root, c.handOver); got != c.want {
				t.Errorf("judged %d, want %d", got, c.want)
			}
		})
	}
}
