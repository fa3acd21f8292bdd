package unit

import "testing"

func TestMountsOver(t *testing.T) {
	for lines, want := range map[string]bool{
		"TemporaryFileSystem=/var:ro":                                   true,
		"TemporaryFileSystem=/etc /":                                    true,
		"TemporaryFileSystem=%S":                                        true,
		"BindPaths=/srv/a:/var/lib:rbind":                               true,
		"TemporaryFileSystem=/var/log /var/lib/prog":                    false,
		"TemporaryFileSystem=/var\nTemporaryFileSystem=":                false,
		"BindReadOnlyPaths=/var":                                        false,
		"TemporaryFileSystem=/var\nBindReadOnlyPaths=/var/lib/programs": false,
	} {
		if got := HostPathsOf(parseService(t, lines)).MountsOver("/var/lib/programs"); got != want {
			t.Errorf("%q: got %v", lines, got)
		}
	}
}
