package logins

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// configFile is docker's file of logins: what is not ours in it stays as it is.
type configFile struct {
	path    string
	config  map[string]json.RawMessage
	auths   map[string]json.RawMessage
	helpers map[string]string // programs that keep logins, by registry
	store   string            // the one for all others; "": this file
}

func read() (*configFile, error) {
	dir := os.Getenv("DOCKER_CONFIG")
	if dir == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return nil, err
		}
		dir = filepath.Join(home, ".docker")
	}
	l := &configFile{path: filepath.Join(dir, "config.json"), config: map[string]json.RawMessage{}, auths: map[string]json.RawMessage{}}
	if real, err := filepath.EvalSymlinks(l.path); err == nil {
		l.path = real
	}
	data, err := os.ReadFile(l.path)
	if err == nil {
		err = json.Unmarshal(data, &l.config)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w", l.path, err)
	}
	for key, at := range map[string]any{"auths": &l.auths, "credHelpers": &l.helpers, "credsStore": &l.store} {
		if raw := l.config[key]; raw != nil {
			if err := json.Unmarshal(raw, at); err != nil {
				return nil, fmt.Errorf("%s: %s: %w", l.path, key, err)
			}
		}
	}
	if l.auths == nil {
		l.auths = map[string]json.RawMessage{}
	}
	return l, nil
}

// helper is the program that keeps the login for key, or "" if there is none.
func (l *configFile) helper(key string) string {
	if h := l.helpers[key]; h != "" {
		return h
	}
	return l.store
}

// write puts the file in its place, readable by its owner only.
func (l *configFile) write() error {
	var err error
	if l.config["auths"], err = json.Marshal(l.auths); err != nil {
		return err
	}
	data, err := json.MarshalIndent(l.config, "", "\t")
	if err != nil {
		return err
	}
	dir := filepath.Dir(l.path)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return atomicfile.WriteSync(dir, l.path, append(data, '\n'))
}

// Save keeps the login for a registry's host where docker would.
func Save(ctx context.Context, host, user, password string) error {
	key := loginKey(host)
	l, err := read()
	if err != nil {
		return err
	}
	if h := l.helper(key); h != "" {
		in, err := json.Marshal(map[string]string{"ServerURL": key, "Username": user, "Secret": password})
		if err != nil {
			return err
		}
		if err := credentialProgram(ctx, h, "store", in); err != nil {
			return err
		}
		l.auths[key] = json.RawMessage("{}")
		return l.write()
	}
	auth, err := json.Marshal(map[string]string{"auth": base64.StdEncoding.EncodeToString([]byte(user + ":" + password))})
	if err != nil {
		return err
	}
	l.auths[key] = auth
	return l.write()
}

// Delete forgets the login for a registry's host.
func Delete(ctx context.Context, host string) error {
	key := loginKey(host)
	l, err := read()
	if err != nil {
		return err
	}
	if h := l.helper(key); h != "" {
		if err := credentialProgram(ctx, h, "erase", []byte(key)); err != nil {
			return err
		}
	}
	if _, known := l.auths[key]; !known {
		return nil
	}
	delete(l.auths, key)
	return l.write()
}

// credentialProgram makes docker-credential-NAME store or erase a login. What it
// prints is not passed on when it could be the secret.
func credentialProgram(ctx context.Context, name, verb string, in []byte) error {
	if strings.ContainsAny(name, "/\\") {
		return fmt.Errorf("%q is not a name of a credential helper", name)
	}
	program := "docker-credential-" + name
	cmd := exec.CommandContext(ctx, program, verb)
	cmd.Stdin = bytes.NewReader(in)
	out, err := cmd.CombinedOutput()
	if errors.Is(err, exec.ErrNotFound) {
		return fmt.Errorf("docker's config.json leaves logins to %s, which is not in PATH; install it, or take credsStore and credHelpers out", program)
	}
	if err != nil {
		text := strings.TrimSpace(string(out))
		if bytes.Contains(in, []byte("Secret")) {
			text = "its output is hidden, as it may be secret"
		}
		return fmt.Errorf("%s %s: %w: %s", program, verb, err, text)
	}
	return nil
}

// hubKey is what Docker Hub's login is called in docker's file, for historical reasons.
const hubKey = "https://index.docker.io/v1/"

func loginKey(host string) string {
	if host == "docker.io" {
		return hubKey
	}
	return host
}
