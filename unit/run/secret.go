package run

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// Secret is a credential of the unit or the machine that a container may read.
type Secret struct {
	Name string
	// Variable is the environment variable by which the program gets the secret, or the [Placeholder]
	// that stands for it in arguments. Empty: the secret is a file.
	Variable string
	Target   string // of the file, absolute
	UID, GID uint32 // the file's owner
	Mode     uint32
}

// secretsDir is where secrets are as files.
const secretsDir = "/run/secrets"

// Secret reads a value of --secret, in podman's format: [source=]NAME[,type=mount|env|argument]
// [,target=…][,uid=…][,gid=…][,mode=…].
func (r Reader) Secret(s string) (Secret, error) {
	if r.open(s) {
		return Secret{}, nil
	}
	name, options := CutSecretName(s)
	found := Secret{Name: name, Mode: 0o444}
	if name == "" || name == "." || name == ".." || strings.ContainsAny(name, "/=:") {
		return found, suggest.Fix("it does not begin with the name of a secret", "write for example db-password,target=/etc/app/password")
	}
	kind, target := "mount", ""
	for option := range strings.SplitSeq(options, ",") {
		key, value, _ := strings.Cut(option, "=")
		err := error(nil)
		switch key {
		case "":
		case "type":
			kind = value
		case "target":
			target = value
		case "uid":
			found.UID, err = number(value, 10)
		case "gid":
			found.GID, err = number(value, 10)
		case "mode":
			found.Mode, err = number(value, 8)
			found.Mode &= 0o777
		default:
			err = errors.New("there are type=, target=, uid=, gid= and mode=")
		}
		if err != nil {
			return found, fmt.Errorf("option %s: %w", option, err)
		}
	}
	target = cmp.Or(target, name)
	switch kind {
	case "mount":
		if !path.IsAbs(target) {
			target = secretsDir + "/" + target
		}
		found.Target = path.Clean(target)
		return found, r.checkTarget(found.Target)
	case "env":
		found.Variable = target
		return found, nil
	case "argument":
		found.Variable = Placeholder(target)
		return found, nil
	}
	return found, fmt.Errorf("type=%s: use mount, env or argument", kind)
}

const placeholderStart = "{{secret."
const placeholderEnd = "}}"

// Placeholder returns the text that stands for a secret of type=argument with that target. The value
// replaces it in the arguments of the container's processes, and in the mount options of its volumes.
func Placeholder(target string) string { return placeholderStart + target + placeholderEnd }

// PlaceholderTarget is the inverse of [Placeholder]. It is false for the name of an environment variable.
func PlaceholderTarget(variable string) (target string, isPlaceholder bool) {
	target, isPlaceholder = strings.CutPrefix(variable, placeholderStart)
	return strings.TrimSuffix(target, placeholderEnd), isPlaceholder
}

// HasPlaceholder says whether a text has any [Placeholder].
func HasPlaceholder(text string) bool { return strings.Contains(text, placeholderStart) }

// CutSecretName takes a value of --secret apart. The name stands first, or anywhere after
// source=; it is empty if there is none.
func CutSecretName(s string) (name, options string) {
	words := strings.Split(s, ",")
	at := slices.IndexFunc(words, func(w string) bool { return strings.HasPrefix(w, "source=") })
	if !strings.Contains(words[0], "=") {
		at = 0
	}
	if at < 0 {
		return "", s
	}
	name = strings.TrimPrefix(words[at], "source=")
	return name, strings.Join(slices.Delete(words, at, at+1), ",")
}

func number(s string, base int) (uint32, error) {
	n, err := strconv.ParseUint(s, base, 31)
	if err != nil {
		return 0, errors.New("it is not a number")
	}
	return uint32(n), nil
}

func checkSecret(r Reader, v string) error { _, err := r.Secret(v); return err }
