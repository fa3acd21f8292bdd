package logins

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/cli/cli/config"
	"github.com/docker/cli/cli/config/configfile"
	"github.com/docker/cli/cli/config/credentials"
	"github.com/docker/cli/cli/config/types"
	"github.com/google/go-containerregistry/pkg/authn"
)

// Keychain has the logins of docker and of podman. A login may be for a part of a registry, such as
// quay.io/team: of all that fit an image the one with the longest name is used, whichever
// file it is in, and docker's wins a tie.
//
// The libraries for these files take any login of the same host where there is none
// for the host itself, and podman's only where docker's file isn't there.
type Keychain struct{}

// Resolve returns the login for target, which may be anonymous.
func (Keychain) Resolve(target authn.Resource) (authn.Authenticator, error) {
	files, err := loginFiles()
	if err != nil {
		return nil, err
	}
	for scope := Scope(target.String()); scope != ""; scope = scope[:max(0, strings.LastIndexByte(scope, '/'))] {
		for _, f := range files {
			login, err := f.login(scope)
			if err != nil {
				return nil, fmt.Errorf("%s: %s: %w", f.Filename, scope, err)
			}
			if login != (authn.AuthConfig{}) {
				return authn.FromConfig(login), nil
			}
		}
	}
	return authn.Anonymous, nil
}

// Scope is what a name in a file of logins is for: a host, or HOST/PART. URLs, as docker
// wrote them once and still does for its own registry, are for the whole host.
func Scope(name string) string {
	rest, isURL := strings.CutPrefix(name, "https://")
	if !isURL {
		rest, isURL = strings.CutPrefix(name, "http://")
	}
	host, part, _ := strings.Cut(strings.TrimRight(rest, "/"), "/")
	if host == "index.docker.io" || host == "registry-1.docker.io" {
		host = "docker.io"
	}
	if isURL || part == "" || part == "v1" || part == "v2" {
		return host
	}
	return host + "/" + part
}

// loginFile is a file in docker's format, which podman uses too.
type loginFile struct{ *configfile.ConfigFile }

// login returns what the file has for exactly this scope, even if a credential helper keeps it.
func (f loginFile) login(scope string) (authn.AuthConfig, error) {
	key, known := nameFor(f.AuthConfigs, scope)
	program := f.CredentialsStore
	if !known && strings.Contains(scope, "/") {
		program = "" // the helper is asked only for hosts, and for what the file lists
	}
	if helped, ok := nameFor(f.CredentialHelpers, scope); ok {
		program = f.CredentialHelpers[helped]
	}
	login := types.AuthConfig{}
	if program != "" {
		ask := scope
		if scope == "docker.io" {
			ask = authn.DefaultAuthKey
		}
		var err error
		if login, err = credentials.NewNativeStore(configfile.New(""), program).Get(ask); err != nil {
			return authn.AuthConfig{}, err
		}
		login.ServerAddress = ""
	}
	if login == (types.AuthConfig{}) {
		login = f.AuthConfigs[key]
	}
	return authn.AuthConfig{
		Username: login.Username, Password: login.Password, Auth: login.Auth,
		IdentityToken: login.IdentityToken, RegistryToken: login.RegistryToken,
	}, nil
}

// nameFor finds the name in a file that is for scope: as it is, or the first in order.
func nameFor[V any](names map[string]V, scope string) (string, bool) {
	if _, ok := names[scope]; ok {
		return scope, true
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if Scope(name) == scope {
			return name, true
		}
	}
	return "", false
}

// loginFiles reads what there is: docker's variable, docker's file, podman's.
func loginFiles() ([]loginFile, error) {
	var files []loginFile
	if text := os.Getenv(configfile.DockerEnvConfigKey); text != "" {
		known, err := config.LoadFromReader(strings.NewReader(text))
		if err != nil {
			return nil, fmt.Errorf("%s: it can't be read", configfile.DockerEnvConfigKey) // the cause may show a secret
		}
		known.Filename = configfile.DockerEnvConfigKey
		files = append(files, loginFile{known})
	}
	for _, places := range [][]string{dockerFiles(), podmanFiles()} {
		file, err := openFirst(places)
		if err != nil {
			return nil, err
		}
		if file == nil {
			continue
		}
		known, err := config.LoadFromReader(file)
		file.Close()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file.Name(), err)
		}
		known.Filename = file.Name()
		files = append(files, loginFile{known})
	}
	return files, nil
}

func dockerFiles() []string {
	if dir := os.Getenv("DOCKER_CONFIG"); dir != "" {
		return []string{filepath.Join(dir, config.ConfigFileName)}
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return nil
	}
	return []string{filepath.Join(home, ".docker", config.ConfigFileName)}
}

// podmanFiles are the places of podman's logins, in order of precedence.
func podmanFiles() (files []string) {
	if file := os.Getenv("REGISTRY_AUTH_FILE"); file != "" {
		return []string{file}
	}
	if dir := os.Getenv("XDG_RUNTIME_DIR"); dir != "" {
		files = append(files, filepath.Join(dir, "containers/auth.json"))
	} else if os.Geteuid() == 0 {
		files = append(files, "/run/containers/0/auth.json")
	}
	if dir, err := os.UserConfigDir(); err == nil {
		files = append(files, filepath.Join(dir, "containers/auth.json"))
	}
	return files
}

// openFirst opens the first of files that is there; nil: none is.
func openFirst(files []string) (*os.File, error) {
	for _, path := range files {
		file, err := os.Open(path)
		if err == nil || !errors.Is(err, fs.ErrNotExist) {
			return file, err
		}
	}
	return nil, nil
}
