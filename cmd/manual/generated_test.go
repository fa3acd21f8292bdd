package manual

import (
	"flag"
	"os"
	"testing"
)

var update = flag.Bool("update", false, "write the generated pages again")

// checkGenerated compares a page with the text that the code's tables give; -update writes it.
func checkGenerated(t *testing.T, topic, want string) {
	t.Helper()
	if *update {
		if err := os.WriteFile("pages/"+Path(topic), []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if page(topic) != want {
		t.Errorf("%s differs from the code; write it again: go test ./cmd/manual -run %s -update", Path(topic), t.Name())
	}
}
