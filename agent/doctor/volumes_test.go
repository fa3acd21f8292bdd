package doctor

import (
	"os"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/runtime/store"
)

func TestPartialCopiesAreFoundOnceTheirMoveHasEnded(t *testing.T) {
	dir := store.New(t.TempDir(), t.TempDir())
	if err := os.MkdirAll(dir.PartialCopies().Dir("pgdata"), 0o700); err != nil {
		t.Fatal(err)
	}
	lock, err := dir.PartialCopies().Lock("pgdata")
	if found := partialCopies(dir); err != nil || len(found) > 0 {
		t.Fatalf("during the move: %v, %v", found, err)
	}
	lock.Close()
	if found := partialCopies(dir); len(found) != 1 || !strings.HasSuffix(found[0].Fix, "volume rm .coming.pgdata") {
		t.Errorf("after it: %v", found)
	}
}
