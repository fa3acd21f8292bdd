package image

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/unit/container/health"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// blueprintPath is where the content of a configuration is kept as lines, for
// starting containers: reading the JSON itself takes several times as long.
func (s *Store) blueprintPath(config Digest) string {
	return filepath.Join(s.dir, "blueprints", config.Hex())
}

// putBlueprint stores the content of a configuration blob that is in the store,
// and what its layers need to form an image.
func (x *Session) putBlueprint(config Digest) error {
	data, err := x.store.Blob(config)
	if err != nil {
		return err
	}
	print, err := ParseConfig(data)
	if err != nil {
		return fmt.Errorf("configuration %s: %w", config, err)
	}
	if err := x.putTop(config, print.DiffIDs); err != nil {
		return fmt.Errorf("layer of directories: %w", err)
	}
	path, want := x.store.blueprintPath(config), print.encode()
	if has, err := kvfile.ReadFile(path); err == nil && string(has) == string(want) {
		return nil
	}
	return x.store.writeFile(path, want)
}

// blueprint returns what a configuration says.
func (s *Store) blueprint(config Digest) (*Blueprint, error) {
	data, err := kvfile.ReadFile(s.blueprintPath(config))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: the summary of configuration %s is missing", ErrDamaged, config)
	}
	if err != nil {
		return nil, err
	}
	print, err := decodeBlueprint(data)
	if err != nil {
		return nil, fmt.Errorf("%w: the summary of configuration %s: %w", ErrDamaged, config, err)
	}
	return print, nil
}

// CheckBlueprint returns an error that wraps [ErrDamaged] unless the stored
// blueprint of img matches its configuration.
func (s *Store) CheckBlueprint(img *Image) error {
	data, err := s.Blob(img.ConfigID)
	if err != nil {
		return err
	}
	print, err := ParseConfig(data)
	if err != nil {
		return fmt.Errorf("%w: configuration %s: %w", ErrDamaged, img.ConfigID, err)
	}
	has, err := kvfile.ReadFile(s.blueprintPath(img.ConfigID))
	if err == nil && string(has) != string(print.encode()) {
		print.Config.Healthcheck = health.Check{} // written by a release without health checks
	}
	if err != nil || string(has) != string(print.encode()) {
		return fmt.Errorf("%w: the stored summary of configuration %s doesn't match it", ErrDamaged, img.ConfigID)
	}
	return nil
}

func (b *Blueprint) encode() []byte { return kvfile.Encode(b.fields) }

func decodeBlueprint(data []byte) (*Blueprint, error) {
	b := &Blueprint{}
	err := kvfile.Decode(data, b.fields)
	return b, err
}

func (b *Blueprint) fields(c *kvfile.Codec) {
	kvfile.Time(c, "created", &b.Created)
	kvfile.Custom(c, "platform", func() []string { return []string{b.Platform.OS, b.Platform.Architecture, b.Platform.Variant} }, func(l kvfile.Line) error {
		if len(l.Values) != 3 {
			return fmt.Errorf("platform %s: want three words", strings.Join(l.Values, " "))
		}
		b.Platform = Platform{OS: l.Values[0], Architecture: l.Values[1], Variant: l.Values[2]}
		return nil
	})
	kvfile.Each(c, "layer", &b.DiffIDs, func(id Digest) []string { return []string{string(id)} },
		func(l kvfile.Line) (Digest, error) { return ParseDigest(l.Text()) })
	config := &b.Config
	kvfile.List(c, "env", &config.Env)
	kvfile.List(c, "entrypoint", &config.Entrypoint)
	kvfile.List(c, "cmd", &config.Cmd)
	kvfile.Text(c, "workdir", &config.WorkingDir)
	kvfile.Text(c, "user", &config.User)
	kvfile.Text(c, "stopsignal", &config.StopSignal)
	kvfile.Map(c, "label", &config.Labels)
	setField(c, "volumes", &config.Volumes)
	setField(c, "ports", &config.ExposedPorts)
	checkFields(c, &config.Healthcheck)
}

func setField(c *kvfile.Codec, name string, set *map[string]struct{}) {
	kvfile.Custom(c, name, func() []string { return slices.Sorted(maps.Keys(*set)) }, func(l kvfile.Line) error {
		*set = make(map[string]struct{}, len(l.Values))
		for _, member := range l.Values {
			(*set)[member] = struct{}{}
		}
		return nil
	})
}

// imageCheck is what an image's configuration says of a health check, without what
// only a user may say. A shell command line is run by the image's
// own shell, if it names one.
func imageCheck(c health.Check, shell []string) health.Check {
	if len(c.Test) == 2 && c.Test[0] == "CMD-SHELL" && len(shell) > 0 {
		c.Test = slices.Concat([]string{"CMD"}, shell, c.Test[1:])
	}
	return health.Check{
		Test: c.Test, Interval: max(c.Interval, 0), Timeout: max(c.Timeout, 0), Retries: max(c.Retries, 0),
		StartPeriod: max(c.StartPeriod, 0), StartInterval: max(c.StartInterval, 0),
	}
}

func checkFields(c *kvfile.Codec, h *health.Check) {
	kvfile.List(c, "healthtest", &h.Test)
	kvfile.Custom(c, "healthnumbers", func() []string {
		if len(h.Test) == 0 {
			return nil
		}
		return kvfile.FormatInts(int64(h.Interval), int64(h.Timeout), int64(h.StartPeriod), int64(h.StartInterval), int64(h.Retries))
	}, func(l kvfile.Line) error {
		if len(l.Values) < 5 {
			return fmt.Errorf("%s: want five numbers", l.Name)
		}
		n, err := l.Ints(5)
		h.Interval, h.Timeout, h.StartPeriod, h.StartInterval, h.Retries = time.Duration(n[0]), time.Duration(n[1]), time.Duration(n[2]), time.Duration(n[3]), int(n[4])
		return err
	})
}
