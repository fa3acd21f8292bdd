package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/smallfile"
)

// sourced is a Config with, for each key, where its value came from.
type sourced struct {
	config.Config
	from map[string]string
}

// loadConfig reads path, path.d/*.conf and then the environment. A file that
// isn't there is only an error with mustExist; an unknown key always is. All
// errors are returned together.
func loadConfig(path string, mustExist bool, environ []string) (*sourced, error) {
	c := &sourced{Config: config.Defaults(), from: map[string]string{}}
	var errs []error
	dropIns, _ := filepath.Glob(path + ".d/*.conf") // sorted; the pattern is valid
	for i, file := range append([]string{path}, dropIns...) {
		src, err := smallfile.ReadText(file)
		if i == 0 && !mustExist && errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("read configuration: %w", err))
			continue
		}
		errs = append(errs, c.readFile(file, src)...)
	}
	errs = append(errs, c.readEnvironment(environ)...)
	return c, errors.Join(errs...)
}

func (c *sourced) readFile(path string, src []byte) (errs []error) {
	file, err := unit.ParseConfig(path, "Clusterd", src)
	if err != nil {
		return []error{err}
	}
	known := settings()
	file.Each(func(section, key string, v unit.Value) {
		where := fmt.Sprintf("%s:%d", path, v.Line)
		full := key
		if section == "Reboot" {
			full = section + key // When= there is RebootWhen= in [Clusterd]
		}
		var err error
		switch i := slices.IndexFunc(known, func(s setting) bool { return s.key == full }); {
		case section != "Clusterd" && section != "Reboot":
			err = fmt.Errorf("%s: section [%s] is unknown; settings go in [Clusterd], and those for reboots may also go in [Reboot]", where, section)
		case key == settingOfPrevious:
		case i < 0:
			err = fmt.Errorf("%s: %s= is unknown; clusterd --help lists the settings", where, key)
		case v.Text == "":
			err = c.reset(known[i], where)
		default:
			err = c.set(known[i], v.Text, where)
		}
		if err != nil {
			errs = append(errs, err)
		}
	})
	return errs
}

// reset gives a setting its default again, as an empty assignment does in systemd.
// For the operator's files it means "no file": the default could grant rights.
func (c *sourced) reset(s setting, where string) error {
	if s.key == "OperatorCert" || s.key == "OperatorKey" {
		return c.set(s, "", where)
	}
	base := config.Defaults()
	defer delete(c.from, s.key)
	return c.override(s, s.get(&base), where)
}

func (c *sourced) readEnvironment(environ []string) (errs []error) {
	known := settings()
	for _, kv := range environ {
		name, value, _ := strings.Cut(kv, "=")
		i := slices.IndexFunc(known, func(s setting) bool { return s.env() == name })
		if i < 0 {
			continue
		}
		if err := c.override(known[i], value, "environment "+name); err != nil {
			errs = append(errs, err)
		}
	}
	return errs
}

func (c *sourced) set(s setting, value, where string) error {
	if err := s.set(&c.Config, value); err != nil {
		return fmt.Errorf("%s: %s=: %w", where, s.key, err)
	}
	c.from[s.key] = where
	return nil
}

// override sets a value that takes precedence over all files. Metadata adds up across
// files, but an override replaces it.
func (c *sourced) override(s setting, value, where string) error {
	if s.key == "Metadata" {
		c.Metadata = map[string]string{}
	}
	return c.set(s, value, where)
}

// settlePrefix makes KeyPrefix= what is in force. It may change until the cluster has
// begun; its records stay where they are then. The error says that the setting is ignored.
func (c *sourced) settlePrefix(id *identity.Identity) error {
	from, set := c.from["KeyPrefix"]
	if set && id.Bootstrap {
		id.KeyPrefix = c.KeyPrefix
	}
	asked := c.KeyPrefix
	if asked == id.KeyPrefix {
		return nil
	}
	c.KeyPrefix, c.from["KeyPrefix"] = id.KeyPrefix, identity.Path(c.DataDir)
	if !set {
		return nil
	}
	return fmt.Errorf("%s: KeyPrefix=%s is ignored: this machine's cluster has its records under %s, and they stay there; set KeyPrefix=%s", from, asked, id.KeyPrefix, id.KeyPrefix)
}

// String lists what is in force and where it came from, one line a key, in a
// form that a configuration file takes.
func (c *sourced) String() string {
	var b strings.Builder
	b.WriteString("[Clusterd]\n")
	for _, s := range settings() {
		from := c.from[s.key]
		if from == "" {
			from = "default"
		}
		fmt.Fprintf(&b, "# %s\n%s=%s\n", from, s.key, s.get(&c.Config))
	}
	return b.String()
}
