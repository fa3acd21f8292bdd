package learner

import (
	"encoding/json"
	"os"
	"path/filepath"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Stamp says what a copy holds. It is kept in the copy's directory.
type Stamp struct {
	EtcdID uint64 `json:"etcdID"` // of the learner; 0: the data must not be started as a learner
	Epoch  uint64 `json:"epoch"`
	// Complete is when the copy last had all of the registry, which was at Revision; zero: never.
	Complete time.Time         `json:"complete,omitzero"`
	Revision registry.Revision `json:"revision"`
	// Ahead says that the registry has gone back behind the copy, as with a disk that was set back.
	Ahead bool `json:"ahead,omitempty"`
}

// isNewerThan says whether the copy has changes that a registry has lost, other than by a restore.
func (s Stamp) isNewerThan(epoch uint64, revision registry.Revision) bool {
	isBehind := s.Ahead || revision < s.Revision || epoch < s.Epoch
	return epoch <= s.Epoch && isBehind
}

func stampFile(dir string) string { return filepath.Join(dir, "stamp.json") }

// ReadStamp returns the stamp of the copy in dir. Without a readable one, it is zero.
func ReadStamp(dir string) (s Stamp) {
	if text, err := os.ReadFile(stampFile(dir)); err != nil || json.Unmarshal(text, &s) != nil {
		return Stamp{}
	}
	return s
}

// Write stores the stamp in dir, which it makes if necessary.
func (s Stamp) Write(dir string) error {
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return atomicfile.WriteSync(dir, stampFile(dir), text)
}
