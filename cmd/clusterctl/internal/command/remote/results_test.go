package remote

import (
	"maps"
	"strings"
	"testing"
)

func TestDependenciesIn(t *testing.T) {
	for _, tree := range []string{
		"web.service\n● ├─-.mount\n× └─sysinit.target\n○   ├─-.mount\n●   │ └─...\n●   └─a-b.service\n",
		"web.service\n* |--.mount\nx `-sysinit.target\n*   |--.mount\n*   | `-...\n*   `-a-b.service\n",
	} {
		const want = "-.mount sysinit.target a-b.service"
		if got := strings.Join(dependenciesIn(tree), " "); got != want {
			t.Errorf("got %q, want %q, from:\n%s", got, want, tree)
		}
	}
}

func TestPropertiesIn(t *testing.T) {
	got := propertiesIn("Environment=A=1\nExecStart=one\nExecStart=two\nUser=\n")
	want := map[string]string{"Environment": "A=1", "ExecStart": "one\ntwo", "User": ""}
	if !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
