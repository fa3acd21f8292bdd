package fleetv1

import (
	"bytes"
	"crypto/sha1"
	"encoding/hex"
	"io"
	"slices"

	systemd "github.com/coreos/go-systemd/v22/unit"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Option is one assignment of a unit file. A value of several lines has them as in the
// file, each but the last with a backslash at its end.
type Option struct {
	Section string `json:"section"`
	Name    string `json:"name"`
	Value   string `json:"value"`
}

// Options are what a unit file assigns, as fleetctl reads the same file, which compares
// the two. Comments are not among them.
func Options(text []byte) []Option {
	var joined []Option // with each value on one line
	if file, err := unit.Parse("a unit", text); err == nil {
		file.Each(func(section, key string, v unit.Value) { joined = append(joined, Option{section, key, v.Text}) })
	}
	read, err := systemd.DeserializeOptions(bytes.NewReader(text))
	options := make([]Option, len(read))
	for i, o := range read {
		options[i] = Option(*o)
	}
	sameKey := func(a, b Option) bool { return a.Section == b.Section && a.Name == b.Name }
	if joined != nil && (err != nil || !slices.EqualFunc(options, joined, sameKey)) {
		return joined // fleet's parser has limits: comments inside a value, long lines
	}
	return options
}

// Text is the unit file that has these options, section by section.
func Text(options []Option) ([]byte, error) {
	for _, o := range options {
		if !o.isOne() {
			return nil, api.BadRequest("option %s= of section %q: in a unit file it would not be this one setting; "+
				"end each line of its value but the last with a backslash", o.Name, o.Section)
		}
	}
	return serialize(options), nil
}

func serialize(options []Option) []byte {
	list := make([]*systemd.UnitOption, len(options))
	for i, o := range options {
		list[i] = (*systemd.UnitOption)(&o)
	}
	text, _ := io.ReadAll(systemd.Serialize(list)) // from memory
	return text
}

// isOne says whether the option, written into a file, is read as itself, and leaves the
// setting after it alone.
func (o Option) isOne() bool {
	next := Option{o.Section, "Next", "1"}
	file, err := unit.Parse("a unit", serialize([]Option{o, next}))
	if err != nil {
		return false
	}
	var read []Option
	file.Each(func(section, key string, _ unit.Value) { read = append(read, Option{Section: section, Name: key}) })
	return slices.Equal(read, []Option{{Section: o.Section, Name: o.Name}, {Section: o.Section, Name: next.Name}})
}

// hashOf is the hash by which fleet identifies texts.
func hashOf(options []Option) string {
	sum := sha1.Sum(serialize(options))
	return hex.EncodeToString(sum[:])
}
