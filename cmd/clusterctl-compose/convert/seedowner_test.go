package convert

import (
	"strings"
	"testing"
)

func TestSeedThatItsUserCannotWrite(t *testing.T) {
	const mount = "    volumes: ['./uploads:/uploads:rw']\n"
	const user = "    user: '54321'\n"
	r := requestFor(t, web+mount+user, "uploads/a.png", "a")
	p := Project(t.Context(), r)
	if !strings.Contains(messages(p), "in the volume, so the user 54321 can't write") {
		t.Fatalf("no warning in:\n%s", messages(p))
	}
	r.Volumes = []string{p.Needs.Seeds[0].Volume}
	quiet := messages(Project(t.Context(), r)) + messages(converted(t, web+mount, "uploads/a.png", "a"))
	if strings.Contains(quiet, "keeps its owner") {
		t.Errorf("a warning for an existing volume, or for root:\n%s", quiet)
	}
}

func TestWhoIsDeniedWrites(t *testing.T) {
	for _, c := range []struct {
		ownership
		user, groups string
		want         bool
	}{
		{ownership{501, 20, 0o755}, "1000", "", true},
		{ownership{501, 20, 0o775}, "1000", "", true},
		{ownership{501, 20, 0o755}, "node", "", true},
		{ownership{501, 20, 0o755}, "501", "", false},
		{ownership{501, 20, 0o775}, "1000:20", "", false},
		{ownership{501, 20, 0o775}, "1000:1000", "20", false},
		{ownership{501, 20, 0o777}, "1000", "", false},
		{ownership{1000, 1000, 0o755}, "node", "", false},
		{ownership{1000, 1000, 0o775}, "33:33", "", true},
		{ownership{0, 0, 0o755}, "node", "", true},
	} {
		if got := c.deniesWrites(c.user, strings.Fields(c.groups)); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
