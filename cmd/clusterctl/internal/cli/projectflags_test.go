package cli

import "testing"

func TestAddToHints(t *testing.T) {
	for message, want := range map[string]string{
		"clusterctl compose up, or clusterctl compose run": "clusterctl compose -f '$1' -p b up, or clusterctl compose -f '$1' -p b run",
		"clusterctl compose -p b down":                     "clusterctl compose -f '$1' -p b down",
		"clusterctl compose --help":                        "clusterctl compose --help",
		"failed\n  | clusterctl compose up":                "failed\n  | clusterctl compose up",
	} {
		if got := (ProjectFlags{Name: "-p b ", Others: "-f '$1' "}).AddToHints(message); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
