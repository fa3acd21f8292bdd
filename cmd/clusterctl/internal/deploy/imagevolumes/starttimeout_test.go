package imagevolumes

import "testing"

func TestCutStartTimeout(t *testing.T) {
	const image, mayExit = "[Container]\nImage=db\n", "\n[X-Cluster]\nMayExit=yes\n"
	for _, c := range []struct{ text, rest, timeout string }{
		{image + "Notify=healthy\n\n[Service]\nRestart=always\nTimeoutStartSec=99\n", image + "\n[Service]\nRestart=always\n", "99"},
		{image + "Notify=healthy\n\n[Service]\nTimeoutStartSec=390\n" + mayExit, image + mayExit, "390"},
		{image + "[Service]\nTimeoutStartSec=5\n", image + "[Service]\nTimeoutStartSec=5\n", ""},
	} {
		if rest, timeout := cutStartTimeout([]byte(c.text)); string(rest) != c.rest || timeout != c.timeout {
			t.Errorf("%q: got %q and %q, want %q and %q", c.text, rest, timeout, c.rest, c.timeout)
		}
	}
}
