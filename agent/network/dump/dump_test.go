package dump

import (
	"errors"
	"fmt"
	"io/fs"
	"testing"

	"github.com/vishvananda/netlink"
)

func TestConsistent(t *testing.T) {
	for _, test := range []struct {
		name        string
		interrupted int
		then, want  error
		calls       int
	}{
		{"an interrupted listing is repeated", 3, nil, nil, 4},
		{"another error is not", 0, fs.ErrPermission, fs.ErrPermission, 1},
		{"the attempts end, with the last result", 1000, nil, netlink.ErrDumpInterrupted, attemptsMax},
	} {
		calls := 0
		got, err := Consistent(func() (int, error) {
			if calls++; calls <= test.interrupted {
				return calls, fmt.Errorf("list: %w", netlink.ErrDumpInterrupted)
			}
			return calls, test.then
		})
		if got != test.calls || !errors.Is(err, test.want) {
			t.Errorf("%s: result of call %d, %v", test.name, got, err)
		}
	}
}
