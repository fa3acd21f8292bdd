package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/agent/runtime"
	docker "github.com/clusterd/clusterd/unit/run"
)

func secretFlags(o *runOptions) []flag {
	return []flag{{long: "secret", text: list(&o.secrets)}}
}

// credentialStores are where a machine keeps what any unit may ask for, as
// systemd.exec(5) describes for LoadCredential=. Only root reads them.
var credentialStores = []string{"/etc/credstore", "/run/credstore"}

// readSecrets reads what --secret names. No value is kept with the container.
func (o *runOptions) readSecrets() error {
	for _, arg := range o.secrets {
		s, err := docker.Reader{}.Secret(arg)
		if err != nil {
			return usageError{fmt.Errorf("--secret=%s: %w", arg, err)}
		}
		data, file, err := readSecret(s.Name)
		if err != nil {
			return fmt.Errorf("--secret=%s: %w", arg, err)
		}
		if s.Variable == "" {
			o.spec.Secrets = append(o.spec.Secrets, runtime.Secret{Name: s.Name, Target: s.Target, Data: data, UID: s.UID, GID: s.GID, Mode: s.Mode})
			continue
		}
		if strings.IndexByte(data, 0) >= 0 {
			return fmt.Errorf("--secret=%s: it has a zero byte, which no variable or argument can have; leave type= out", arg)
		}
		o.spec.SecretEnv = runtime.SetEnv(o.spec.SecretEnv, s.Variable, data)
		o.spec.SecretFiles = runtime.SetEnv(o.spec.SecretFiles, s.Variable, file)
	}
	return nil
}

// unitSecrets is where clusterd keeps what it gave to units, in a directory for each. A secret is
// among the unit's credentials, too, unless systemd is too old to have credentials.
const unitSecrets = "/run/clusterd/secrets"

// readSecret looks in the unit's own credentials, then in the machine's. It returns the
// value and the absolute path of its file.
func readSecret(name string) (value, file string, err error) {
	dirs := credentialStores
	if unit := ownUnit(); unit != "" && os.Geteuid() == 0 {
		dirs = append([]string{filepath.Join(unitSecrets, unit)}, dirs...)
	}
	if own := os.Getenv("CREDENTIALS_DIRECTORY"); own != "" {
		dirs = append([]string{own}, dirs...)
	}
	for _, dir := range dirs {
		data, err := os.ReadFile(filepath.Join(dir, name))
		if err == nil {
			file, err = filepath.Abs(filepath.Join(dir, name))
			return string(data), file, err
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return "", "", err
		}
	}
	return "", "", fmt.Errorf("no such secret; put it into %s, or have the unit load it: LoadCredential=%s:/PATH", filepath.Join(credentialStores[0], name), name)
}

// refreshSecret gives a running unit what a secret says now: clusterd puts it before the
// unit's own ExecReload=. With --in, the file is that of a container's process.
func (a *app) refreshSecret(args []string) error {
	pid := 0
	number := func(s string) (err error) { pid, err = strconv.Atoi(s); return err }
	names, err := parse([]flag{{long: "in", text: number}}, args, false)
	if err != nil {
		return err
	}
	if len(names) != 2 {
		return usageError{errors.New("it takes the file to read and the one to write")}
	}
	text, err := os.ReadFile(names[0])
	if err != nil {
		return err
	}
	return runtime.Refresh(pid, names[1], text)
}
