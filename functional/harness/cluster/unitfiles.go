package cluster

import (
	"os"
	"path/filepath"
)

// File writes a unit file and returns its path; the unit is destroyed at the
// test's end.
func (c *Cluster) File(name, text string) string {
	c.Helper()
	path := filepath.Join(c.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		c.Fatal(err)
	}
	return path
}

// Brief is a sleeper whose new versions count as good after a second.
func Brief(more string) string { return "[X-Cluster]\nUpdateSettle=1\n" + Sleeper(more) }

// Sleeper is the simplest unit that stays.
func Sleeper(more string) string {
	return "[Unit]\nDescription=Sleeps\n[Service]\nExecStart=/bin/sleep infinity\n" + more
}

// DirWith is a directory with files in it.
func (c *Cluster) DirWith(files map[string]string) string {
	c.Helper()
	dir := c.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			c.Fatal(err)
		}
	}
	return dir
}

// Pinned is the end of a unit file that runs on a machine.
func Pinned(machine string) string { return "[X-Cluster]\nUpdateSettle=1\nMachineID=" + machine + "\n" }

// Reporter is a unit whose program says that it is ready.
const Reporter = "[Service]\nType=notify\nNotifyAccess=all\nExecStart=/bin/sh -c 'systemd-notify --ready; exec sleep infinity'\n"
