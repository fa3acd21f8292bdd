package secret

import (
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/envfile"
)

const (
	// TotalMax is how many bytes systemd takes as credentials of one unit, their names included.
	TotalMax = 1 << 20

	sealedExtra = 12 + 16 // the nonce and the tag of AES-GCM
)

// SizeOf is how many bytes the value of a sealed secret has.
func SizeOf(sealed []byte) int { return max(0, len(sealed)-sealedExtra) }

// CheckSizes returns an error if a unit could not start with its secrets. size returns the
// bytes of a secret's value, and 0 for a secret that isn't set.
func CheckSizes(uses []unit.Secret, size func(name string) int) error {
	total := 0
	var each []string
	for _, use := range uses {
		n := size(use.Name)
		if n == 0 {
			continue
		}
		if room := envfile.VariableMax - len(use.Variable) - len("=\x00"); use.Variable != "" && n > room {
			return fmt.Errorf("the secret %s has %d bytes, and the kernel takes at most %d for the variable %s; use it as a file, without type=env",
				use.Name, n, room, use.Variable)
		}
		total += len(use.Credential) + n
		if n >= 1<<10 {
			each = append(each, fmt.Sprintf("%s has %d KiB", use.Name, n>>10))
		}
	}
	if total > TotalMax {
		return fmt.Errorf("its secrets have %d bytes together, and systemd takes at most %d MiB for a unit (%s); put large data into a volume",
			total, TotalMax>>20, strings.Join(each, ", "))
	}
	return nil
}
