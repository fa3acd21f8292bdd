package exec

import "testing"

func TestCommandsAreLoggedAsTheyWouldBeTyped(t *testing.T) {
	const want = `sh -c 'tr "\0" a' '' 'it'\''s' café $'caf\xe9' $'\x1b[2J\'\n'`
	if got := commandLine([]string{"sh", "-c", `tr "\0" a`, "", "it's", "café", "caf\xe9", "\x1b[2J'\n"}); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
