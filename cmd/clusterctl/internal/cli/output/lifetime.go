package output

import (
	"fmt"
	"strings"
	"time"
)

// Lifetime writes a lifetime as --lifetime takes it.
func Lifetime(d time.Duration) string {
	const day = 24 * time.Hour
	if d%day == 0 {
		return fmt.Sprintf("%dd", d/day)
	}
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String())
}
