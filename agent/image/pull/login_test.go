package pull

import (
	"encoding/base64"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/logins"
)

func TestLogin(t *testing.T) {
	f := newFixture(t)
	f.push("library/busybox:latest", makeImage(t, image.Here().Architecture, "x"))
	f.set(nil, func(w http.ResponseWriter, r *http.Request) bool {
		user, password, _ := r.BasicAuth()
		if user == "me" && password == "secret" {
			return false
		}
		w.Header().Set("WWW-Authenticate", `Basic realm="here"`)
		w.WriteHeader(http.StatusUnauthorized)
		return true
	})
	registries, err := image.ParseRegistries("registries.conf", []byte(f.conf))
	must(t, err)
	if err := CheckLogin(t.Context(), f.host(), "me", "secret", registries); err != nil {
		t.Errorf("right password: %v", err)
	}
	want := f.host() + ": not allowed: it refused the password of me: 401 Unauthorized"
	if err := CheckLogin(t.Context(), f.host(), "me", "wrong", registries); !errors.Is(err, ErrUnauthorized) || err.Error() != want {
		t.Errorf("wrong password: got %v, want %s", err, want)
	}
	if _, _, err := f.pull("busybox"); !errors.Is(err, ErrUnauthorized) {
		t.Errorf("pull without login: %v", err)
	}
	p := New(Config{Store: f.store, Registries: registries, Keychain: singleKeychain{&authn.Basic{Username: "me", Password: "secret"}}})
	defer p.Close()
	if _, _, err := p.Pull(t.Context(), "busybox"); err != nil {
		t.Errorf("pull with login: %v", err)
	}
}

// loginPlaces puts a test's logins in directories of its own.
func loginPlaces(t *testing.T) (docker, podman string) {
	t.Helper()
	for name, value := range map[string]string{"HOME": t.TempDir(), "DOCKER_CONFIG": "", "DOCKER_AUTH_CONFIG": "", "REGISTRY_AUTH_FILE": "", "XDG_RUNTIME_DIR": t.TempDir(), "XDG_CONFIG_HOME": t.TempDir()} {
		t.Setenv(name, value)
	}
	return filepath.Join(os.Getenv("HOME"), ".docker/config.json"), filepath.Join(os.Getenv("XDG_RUNTIME_DIR"), "containers/auth.json")
}

// writeLogins writes a file of logins, each NAME=USER; an entry without an = is another key of the file.
func writeLogins(t *testing.T, file, logins string, more ...string) {
	t.Helper()
	auths := []string{}
	for _, login := range strings.Fields(logins) {
		name, user, _ := strings.Cut(login, "=")
		entry := "{}" // a program keeps it
		if user != "" {
			entry = `{"auth":"` + base64.StdEncoding.EncodeToString([]byte(user+":x")) + `"}`
		}
		auths = append(auths, strconv.Quote(name)+":"+entry)
	}
	text := "{" + strings.Join(append(more, `"auths":{`+strings.Join(auths, ",")+"}"), ",") + "}"
	must(t, errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600)))
}

// userFor says whose login an image, HOST/NAME, is pulled with; "": nobody's.
func userFor(t *testing.T, repository string) string {
	t.Helper()
	repo, err := name.NewRepository(repository)
	must(t, err)
	login, err := authn.Resolve(t.Context(), logins.Keychain{}, repo)
	if err != nil {
		t.Fatalf("%s: %v", repository, err)
	}
	config, err := login.Authorization()
	if err != nil {
		t.Fatalf("%s: %v", repository, err)
	}
	return config.Username
}

// Logins made with podman count along with those of docker's file, which may know
// other registries.
func TestLoginsOfDockerAndPodman(t *testing.T) {
	docker, podman := loginPlaces(t)
	check := func(repository, want string) {
		t.Helper()
		if got := userFor(t, repository); got != want {
			t.Errorf("%s: login of %q; want %q", repository, got, want)
		}
	}
	check("registry.example/x", "")
	writeLogins(t, podman, "registry.example=podman docker.io=podman")
	check("registry.example/x", "podman")
	check("busybox", "podman")
	writeLogins(t, docker, "other.example=docker")
	check("other.example/x", "docker")
	check("registry.example/x", "podman")
	check("busybox", "podman")
	writeLogins(t, docker, "registry.example=docker")
	check("registry.example/x", "docker")
	t.Setenv("DOCKER_AUTH_CONFIG", `{"auths":{"registry.example":{"auth":"ZW52Ong="}}}`)
	check("registry.example/x", "env")
}

// TestLoginsForParts: the longest name that fits counts, and never another
// organisation's. Go's maps change their order, so each is asked often.
func TestLoginsForParts(t *testing.T) {
	for _, tt := range []struct{ name, docker, podman, image, want string }{
		{"two organisations", "", "quay.io/org1=one quay.io/org2=two", "quay.io/org1/app", "one"},
		{"another organisation's only", "", "quay.io/org2=two", "quay.io/org1/app", ""},
		{"another's whose name begins alike", "", "quay.io/org=short quay.io/org11=long", "quay.io/org1/app", ""},
		{"the host's, for who has none", "", "quay.io/org2=two quay.io=all", "quay.io/org1/app", "all"},
		{"an image's own", "", "quay.io/org1/app=app quay.io/org1=one quay.io=all", "quay.io/org1/app", "app"},
		{"an image deeper down", "", "quay.io/org1=one quay.io=all", "quay.io/org1/team/app", "one"},
		{"a port", "", "r.example:5000/a=a r.example/a=other", "r.example:5000/a/b", "a"},
		{"another port", "", "r.example:5001=other", "r.example:5000/a/b", ""},
		{"docker's file, two organisations", "quay.io/org1=one quay.io/org2=two", "", "quay.io/org2/app", "two"},
		{"docker's file, another's only", "quay.io/org2=two", "", "quay.io/org1/app", ""},
		{"the longest, though in podman's file", "quay.io=all", "quay.io/org1=one", "quay.io/org1/app", "one"},
		{"equally long ones", "quay.io/org1=docker", "quay.io/org1=podman", "quay.io/org1/app", "docker"},
		{"Docker Hub's old name", "https://index.docker.io/v1/=hub", "", "busybox", "hub"},
		{"a part of Docker Hub", "https://index.docker.io/v1/=hub", "docker.io/team=team", "team/app", "team"},
		{"another part of Docker Hub", "https://index.docker.io/v1/=hub", "docker.io/team=team", "busybox", "hub"},
		{"a URL is for the host", "https://r.example/v1/=old", "", "r.example/a/b", "old"},
		{"an old name without scheme", "r.example/v2/=old", "", "r.example/a/b", "old"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			docker, podman := loginPlaces(t)
			writeLogins(t, docker, tt.docker)
			writeLogins(t, podman, tt.podman)
			for range 20 {
				if got := userFor(t, tt.image); got != tt.want {
					t.Fatalf("login of %q, want %q", got, tt.want)
				}
			}
		})
	}
}

// TestLoginsThatProgramsKeep: they are asked for hosts, and for parts that the file
// says they have, never with another's in return.
func TestLoginsThatProgramsKeep(t *testing.T) {
	docker, _ := loginPlaces(t)
	programs := t.TempDir()
	script := "#!/bin/sh\nread -r name\ncase $name in\n" +
		"r.example | r.example/kept | https://index.docker.io/v1/) echo '{\"ServerURL\":\"x\",\"Username\":\"'$name'\",\"Secret\":\"x\"}' ;;\n" +
		"*) echo 'credentials not found in native keychain'; exit 1 ;;\nesac\n"
	must(t, os.WriteFile(filepath.Join(programs, "docker-credential-test"), []byte(script), 0o700))
	t.Setenv("PATH", programs+":"+os.Getenv("PATH"))
	for _, tt := range []struct{ program, logins, image, want string }{
		{`"credsStore":"test"`, "r.example=", "r.example/a/b", "r.example"},
		{`"credsStore":"test"`, "", "r.example/a/b", "r.example"},
		{`"credsStore":"test"`, "", "busybox", "https://index.docker.io/v1/"},
		{`"credsStore":"test"`, "r.example/kept=", "r.example/kept/b", "r.example/kept"},
		{`"credsStore":"test"`, "r.example/org=file", "r.example/org/b", "file"},
		{`"credsStore":"test"`, "other.example/org=file", "other.example/x/b", ""},
		{`"credHelpers":{"r.example":"test"}`, "other.example=file", "r.example/a", "r.example"},
		{`"credHelpers":{"r.example":"test"}`, "other.example=file", "other.example/a", "file"},
	} {
		writeLogins(t, docker, tt.logins, tt.program)
		if got := userFor(t, tt.image); got != tt.want {
			t.Errorf("%s, file with %q: %s with login of %q, want %q", tt.program, tt.logins, tt.image, got, tt.want)
		}
	}
}
