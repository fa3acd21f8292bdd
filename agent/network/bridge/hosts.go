package bridge

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
)

// hostsMax is more than any /etc/hosts that people look names up in.
const hostsMax = 1 << 20

// updateHosts brings the /etc/hosts of live containers up to date. One that can't be
// written, for example because its container has just gone, doesn't affect the others.
func updateHosts(live []network.Record) (failures error) {
	for _, r := range live {
		if r.File == "" {
			continue
		}
		if err := rewriteHosts(r, live); err != nil && !errors.Is(err, os.ErrNotExist) {
			failures = errors.Join(failures, fmt.Errorf("update /etc/hosts of container %s: %w", r.Name, err))
		}
	}
	return failures
}

// rewriteHosts writes in place: the container has the file mounted, and may be reading it.
func rewriteHosts(r network.Record, live []network.Record) error {
	file, err := os.OpenFile(r.File, os.O_RDWR|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	old, err := io.ReadAll(io.LimitReader(file, hostsMax))
	if err != nil || len(old) == hostsMax {
		return err
	}
	now := []byte(r.Hosts(string(old), live))
	if bytes.Equal(old, now) {
		return nil
	}
	// In one write, and with empty lines where the old text was longer: nobody reads half a file.
	whole := now
	if missing := len(old) - len(now); missing > 0 {
		whole = append(bytes.Clone(now), bytes.Repeat([]byte("\n"), missing)...)
	}
	if _, err := file.WriteAt(whole, 0); err != nil {
		_, _ = file.WriteAt(old, 0) // the disk is full, and this much was there
		return err
	}
	return file.Truncate(int64(len(now)))
}
