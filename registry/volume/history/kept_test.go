package history

import "testing"

func TestPathStaysInTheDataset(t *testing.T) {
	for name, want := range map[string]string{
		"20260101T000000.000Z-manual":               "history/20260101T000000.000Z-manual",
		KeptName("/pool/db/kept/1.2.30.0badcafe"):   "kept/1.2.30.0badcafe",
		"20260101T000000.000Z-kept":                 "",
		"20260101T000000.000Z-release-../../../etc": "",
		"kept-":             "",
		"kept-.":            "",
		"kept-..":           "",
		"kept-1/../../live": "",
		"live":              "",
		"":                  "",
	} {
		if got, ok := Path(name); ok != (want != "") || ok && got != want {
			t.Errorf("Path(%q) = %q, %v; want %q", name, got, ok, want)
		}
	}
}
