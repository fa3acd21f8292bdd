package continuity

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// Dir has a directory for each service, until the machine is rebooted.
type Dir string

const (
	// DirName is the name of the Dir in clusterd's run directory.
	DirName = "continuity"
	// System is the Dir that nsrun reads.
	System Dir = "/run/clusterd/" + DirName
)

// Settings are what the cluster asks of nsrun for one unit. The zero value asks nothing.
type Settings struct {
	HostName string // the default host name
	// VolumeSeries is part of the names of its implicit volumes.
	VolumeSeries int
	// IsScripted says that ExecStart= starts containers through a shell or a wrapper.
	IsScripted bool

	// Version identifies the container whose writable layer is kept; empty: none is kept.
	Version string
	// Container is the name of that container; empty: it is not known.
	Container string

	// PromptRestarts is how many restarts in a row get no pause; 0: all.
	PromptRestarts int
	// CountsSuccess says that a short run counts as a crash even if it has succeeded.
	CountsSuccess bool
}

func (s *Settings) fields(c *kvfile.Codec) {
	kvfile.Text(c, "hostname", &s.HostName)
	kvfile.Int(c, "volumeseries", &s.VolumeSeries)
	kvfile.Flag(c, "scripted", &s.IsScripted)
	kvfile.Text(c, "version", &s.Version)
	kvfile.Text(c, "container", &s.Container)
	kvfile.Int(c, "promptrestarts", &s.PromptRestarts)
	kvfile.Flag(c, "countssuccess", &s.CountsSuccess)
}

func (d Dir) path(unit, file string) string { return filepath.Join(string(d), unit, file) }

// Settings returns a unit's settings, or the zero value if it has none.
func (d Dir) Settings(unit string) (s Settings, err error) {
	data, err := kvfile.ReadFile(d.path(unit, "settings"))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return s, nil
	}
	if err == nil {
		err = kvfile.Decode(data, s.fields)
	}
	return s, err
}

// SetSettings replaces a unit's settings. Everybody may read them, since the unit may have User=.
func (d Dir) SetSettings(unit string, s Settings) error {
	own := d.path(unit, "")
	if err := errors.Join(os.MkdirAll(own, 0o755), os.Chmod(string(d), 0o755), os.Chmod(own, 0o755)); err != nil {
		return err
	}
	return atomicfile.WritePublic(d.path(unit, "settings"), kvfile.Encode(s.fields))
}

// Remove deletes a unit's settings and crashes.
func (d Dir) Remove(unit string) error { return os.RemoveAll(d.path(unit, "")) }
