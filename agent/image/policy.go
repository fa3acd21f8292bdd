package image

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/unit/lib/kvfile"
	"github.com/clusterd/clusterd/unit/run"
)

// PolicyFile is where this machine's rules for images are.
const PolicyFile = "/etc/nsrun/policy.conf"

// ErrRefused says that the machine's policy, or a flag, forbids an image.
var ErrRefused = errors.New("refused")

// Policy is what policy.conf says. The zero value allows everything and removes nothing.
type Policy struct {
	RequireDigest bool // of images that are pulled from registries or run

	MaxBytes int64         // of layers, kept after a pull; 0: no bound
	MaxAge   time.Duration // since an image was last pulled or used; 0: no bound

	// Mistake says why the file does not apply as it is written; see [PolicyInForce].
	Mistake error

	file        string
	text        []byte
	requireLine int
	allow       []rule
	block       []rule
	archives    string // "", yes or no
	archiveLine int
	trust       []trustSection // of policy.conf
	cluster     []run.TrustRule
}

// rule is one Allow= or Block=.
type rule struct {
	text    string // as it is written
	pattern run.ImagePattern
	line    int
}

// LoadPolicy reads the file at path, and the cluster's rules for signatures. What isn't there
// allows everything.
func LoadPolicy(path string) (*Policy, error) {
	p, err := loadOwnPolicy(path)
	if err != nil {
		return nil, err
	}
	return p.withStoredClusterRules()
}

func (p *Policy) withStoredClusterRules() (*Policy, error) {
	cluster, err := loadClusterTrust()
	return p.WithClusterRules(cluster.Rules), err
}

func loadOwnPolicy(path string) (*Policy, error) {
	data, err := kvfile.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return &Policy{file: path}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read policy: %w", err)
	}
	return ParsePolicy(path, data)
}

// ParsePolicy reads the content of a policy.conf; file is its name in errors. The
// form is in the package's documentation.
func ParsePolicy(file string, data []byte) (*Policy, error) {
	p := &Policy{file: file, text: data}
	section := ""
	err := eachLine(file, data, func(number int, line string) error {
		if line[0] == '[' {
			section = line
			if pattern, ok := strings.CutPrefix(line, "[Trust"); ok && strings.HasSuffix(pattern, "]") {
				section = "[Trust]"
				return p.beginTrust(strings.TrimSpace(strings.TrimSuffix(pattern, "]")), number)
			}
			if section != "[Policy]" && section != "[Store]" {
				return fmt.Errorf("unknown section %s; the sections are [Policy], [Store] and [Trust PATTERN]", line)
			}
			return nil
		}
		key, value, err := setting(line, section != "", "[Policy] or [Store]")
		switch {
		case err != nil:
			return err
		case section == "[Policy]":
			return p.set(key, value, number)
		case section == "[Trust]":
			return p.trust[len(p.trust)-1].set(key, value)
		}
		return p.setStore(key, value)
	})
	if err != nil {
		return nil, err
	}
	for _, t := range p.trust {
		if err := t.check(); err != nil {
			return nil, fmt.Errorf("%s:%d: %w", file, t.line, err)
		}
	}
	return p, nil
}

func (p *Policy) set(key, value string, line int) (err error) {
	switch key {
	case "Allow", "Block":
		matching, err := run.ParseImagePattern(value)
		if err != nil {
			return fmt.Errorf("%s=%s: %w", key, value, err)
		}
		if key == "Allow" {
			p.allow = append(p.allow, rule{value, matching, line})
		} else {
			p.block = append(p.block, rule{value, matching, line})
		}
	case "RequireDigest":
		p.requireLine = line
		p.RequireDigest, err = yesNo(key, value)
	case "Archives":
		p.archives, p.archiveLine = value, line
		_, err = yesNo(key, value)
	default:
		err = fmt.Errorf("unknown key %s=; the keys are Allow=, Block=, RequireDigest=, Archives=", key)
	}
	return err
}

func (p *Policy) setStore(key, value string) (err error) {
	switch key {
	case "MaxSize":
		if p.MaxBytes, err = ParseSize(value); err != nil {
			return fmt.Errorf("%s=%s: %w", key, value, err)
		}
	case "MaxAge":
		if p.MaxAge, err = ParseAge(value); err != nil {
			return fmt.Errorf("%s=%s: %w", key, value, err)
		}
	default:
		err = fmt.Errorf("unknown key %s=; the keys are MaxSize=, MaxAge=", key)
	}
	return err
}

func yesNo(key, value string) (bool, error) {
	switch strings.ToLower(value) {
	case "yes", "true", "on", "1":
		return true, nil
	case "no", "false", "off", "0":
		return false, nil
	}
	return false, fmt.Errorf("%s=%s: yes or no", key, value)
}

// ParseSize is [run.ParseBytes] for a setting or flag of the image store.
func ParseSize(s string) (int64, error) {
	n, ok := run.ParseBytes(s)
	if !ok || n > math.MaxInt64 {
		return 0, errors.New("write a number with K, M, G or T, such as 10G")
	}
	return int64(n), nil
}

// ParseAge reads 24h, 90m, and 30d or 2w besides.
func ParseAge(s string) (time.Duration, error) {
	for unit, long := range map[string]time.Duration{"d": 24 * time.Hour, "w": 7 * 24 * time.Hour} {
		if number, ok := strings.CutSuffix(s, unit); ok {
			if n, err := strconv.ParseUint(number, 10, 12); err == nil {
				return time.Duration(n) * long, nil
			}
		}
	}
	d, err := time.ParseDuration(s)
	if err != nil || d < 0 {
		return 0, errors.New("write a duration such as 30d, 24h or 90m")
	}
	return d, nil
}

// Check returns ErrRefused, with the line that says so, unless the image called
// ref may be pulled and run here. A Block= wins over every Allow=.
func (p *Policy) Check(ref Reference) error {
	name := ref.Registry + "/" + ref.Repository
	for _, r := range p.block {
		if r.pattern.Matches(ref.name()) {
			return fmt.Errorf("%w: %s:%d: Block=%s", ErrRefused, p.file, r.line, r.text)
		}
	}
	for _, r := range p.allow {
		if r.pattern.Matches(ref.name()) {
			return nil
		}
	}
	if len(p.allow) > 0 {
		return fmt.Errorf("%w: %s:%d: no Allow= there matches %s", ErrRefused, p.file, p.allow[0].line, name)
	}
	return nil
}

// Admit is Check and then CheckPinned.
func (p *Policy) Admit(ref Reference, pinned bool) error {
	if err := p.Check(ref); err != nil {
		return err
	}
	return p.CheckPinned(ref, pinned)
}

// CheckPinned returns ErrRefused when a digest is required, by policy or by
// flag, and ref has none.
func (p *Policy) CheckPinned(ref Reference, byFlag bool) error {
	switch {
	case ref.Digest != "":
		return nil
	case byFlag:
		return fmt.Errorf("%w: --require-digest: write %s@sha256:…; see nsrun images --digests", ErrRefused, ref.FamiliarName())
	case p.RequireDigest:
		return fmt.Errorf("%w: %s:%d: RequireDigest=yes: write %s@sha256:…; see nsrun images --digests", ErrRefused, p.file, p.requireLine, ref.FamiliarName())
	}
	return nil
}

// CheckArchive returns ErrRefused unless images may come from files. If Allow= limits the
// registries, archives must be allowed explicitly, since a file does not prove which
// registry it came from.
func (p *Policy) CheckArchive() error {
	if p.archives != "" {
		if yes, _ := yesNo("", p.archives); !yes {
			return fmt.Errorf("%w: %s:%d: Archives=%s", ErrRefused, p.file, p.archiveLine, p.archives)
		}
		return nil
	}
	if len(p.allow) > 0 {
		return fmt.Errorf("%w: %s:%d: Allow= names registries, and a file comes from none; to allow files, put Archives=yes there", ErrRefused, p.file, p.allow[0].line)
	}
	return nil
}

// ParseUntil reads a time, or how long ago that was.
func ParseUntil(s string, now time.Time) (time.Time, error) {
	if d, err := ParseAge(s); err == nil {
		return now.Add(-d), nil
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04", "2006-01-02"} {
		if at, err := time.ParseInLocation(layout, s, time.Local); err == nil {
			return at, nil
		}
	}
	return time.Time{}, fmt.Errorf("%s: write a duration such as 24h or 30d, or a time such as 2006-01-02T15:04:05", s)
}
