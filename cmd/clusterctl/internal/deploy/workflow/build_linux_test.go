package workflow

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output/screentest"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/builder"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/escape"
)

// imageServer takes pushes on m1, and changes of units.
type imageServer struct {
	mu     sync.Mutex
	second api.ImagePlace
	images []api.Image
	out    io.Writer
}

func (s *imageServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set(api.HeaderRelease, strconv.Itoa(api.ReleaseNumber))
	s.mu.Lock()
	defer s.mu.Unlock()
	var push api.ImagePush
	body, _ := io.ReadAll(r.Body)
	_ = json.Unmarshal(body, &push)
	w.Header().Set("Content-Type", "application/json")
	switch filepath.Base(r.URL.Path) {
	case "images":
		_ = json.NewEncoder(w).Encode(api.Images{Images: s.images, Architecture: "amd64"})
	case "lose":
		for _, i := range s.images {
			for m := range i.Machines {
				i.Machines[m].Problem = "it is dead"
			}
		}
		fmt.Fprintln(w, "{}")
	case "plan":
		first := api.ImagePlace{MachineName: api.MachineName{Hostname: "m1"}, Keeps: true, Has: true}
		s.images = append(s.images, api.Image{Name: push.Name, Digest: push.Digest, Origin: api.ImagePushed, Set: push.Set, Build: push.Build, Machines: []api.ImagePlace{first, s.second}})
		_ = json.NewEncoder(w).Encode(api.ImagePushPlan{Set: push.Set, Lacks: push.Layers, Copies: 2})
	case "push":
		conn, buffered, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", api.ExecProtocol)
		session := api.NewSession(conn, buffered.Reader)
		for more := true; more; {
			_, data, _ := session.Receive()
			more = len(data) > 0
		}
		_ = session.SendJSON(api.FrameEnd, api.ExecEnd{})
	default:
		if r.Method != http.MethodGet {
			fmt.Fprintln(s.out, "units change")
		}
		fmt.Fprintln(w, "{}")
	}
}

func must(t *testing.T, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

// applyOfBuilds returns an apply with one image for each of some settings. Its docker builds with a script.
func applyOfBuilds(t *testing.T, out io.Writer, second api.ImagePlace, script string, settings ...string) *attempt {
	dir, err := os.MkdirTemp("", "clusterctl") // a socket's path must be short
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	t.Setenv("PATH", dir)
	image, err := random.Image(100, 1)
	must(t, err)
	must(t, tarball.WriteToFile(dir+"/image", name.MustParseReference("localhost/built:1"), image))
	must(t, os.WriteFile(dir+"/docker", fmt.Appendf(nil, "#!/bin/sh\ncase $1 in build) %s;; save) /bin/cat %s/image;; esac\n", script, dir), 0o755))
	must(t, os.Mkdir(dir+"/sub", 0o755))
	for _, file := range []string{"Dockerfile", "Other", "sub/Dockerfile"} {
		must(t, os.WriteFile(filepath.Join(dir, file), []byte(file), 0o644))
	}
	listener, err := net.Listen("unix", dir+"/s")
	must(t, err)
	second.Hostname, second.Keeps = "m2", true
	server := &http.Server{Handler: &imageServer{second: second, out: out}}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { server.Close() })
	env := map[string]string{"HOME": t.TempDir(), "CLUSTERCTL_ENDPOINT": "unix://" + dir + "/s"}
	p := &cli.Program{Stdout: out, Stderr: out, Getenv: func(name string) string { return env[name] }}
	client, err := p.Client()
	must(t, err)
	a := newAttempt(p, client, Options{Env: &unitfile.Environment{}})
	t.Cleanup(func() { a.client.Close() })
	set, builds := deploy.Set{Name: "shop"}, []*builder.Build{}
	for i, text := range settings {
		tag := string(rune('a' + i))
		b, err := builder.Read(dir+"/x.build", []byte("[Build]\nImageTag="+tag+"\n"+text+"\n"), func(e unit.SyntaxError) unit.SyntaxError { return e })
		must(t, err)
		builds, set.Files = append(builds, b), append(set.Files, deploy.NewFile(unit.Name(tag+".service"), tag, []byte("[Container]\nImage="+tag+"\n")))
	}
	must(t, a.builds.plan(t.Context(), builds, set, deploy.Cluster{}))
	return a
}

func TestEqualBuildsRunOnce(t *testing.T) {
	for other, want := range map[string]int{
		"": 1, "File=./Dockerfile": 1, "SetWorkingDirectory=sub/..": 1,
		"File=Other": 2, "SetWorkingDirectory=sub": 2, "BuildArg=A=1": 2, "Target=test": 2, "Label=a=b": 2, "Pull=always": 2,
		"Secret=id=a,src=Other": 2, "SSH=git=Other": 2,
	} {
		var out strings.Builder
		a := applyOfBuilds(t, &out, api.ImagePlace{Has: true}, `echo "building $*"`, "", other, "")
		if err := a.builds.run(t.Context()); err != nil || strings.Count(out.String(), "building") != want {
			t.Errorf("%q: %v; want %d builds:\n%s", other, err, want, &out)
		}
		for _, tag := range []string{"a", "b", "c"} {
			if strings.Count(out.String(), "--tag="+tag) != 1 || strings.Count(out.String(), "Image "+tag+":latest pushed") != 1 {
				t.Errorf("%q: the builder and the cluster must each get the name %s:\n%s", other, tag, &out)
			}
		}
	}
}

// Compose's platform becomes MachineMetadata=arch=. Most machines have amd64.
func TestBuildIsForItsUnitsArchitecture(t *testing.T) {
	for _, tt := range []struct{ name, units, want string }{
		{"no unit chooses", "a: b:disk=ssd", "amd64 a\n"},
		{"a unit chooses", "a:arch=arm64", "arm64 a\n"},
		{"the usual one is among its choices", "a:arch=arm64,arch=amd64", "amd64 a\n"},
		{"one recipe has two architectures", "a:arch=arm64 b:", "arm64 a\namd64 b\n"},
		{"the users of an image agree", "a:arch=arm64 a:arch=arm64", "arm64 a\n"},
		{"they disagree", "a:arch=arm64 a:arch=amd64", "arm64 for u0.service, and amd64 for u1.service"},
		{"a unit excludes another", "a:arch!=arm64", "amd64 a\n"},
		{"it excludes the usual one", "a:arch!=amd64", "u0.service has arch!=amd64"},
		{"only one of them chooses", "a: a:arch=arm64", "amd64 for u0.service, and arm64 for u1.service"},
	} {
		var out strings.Builder
		a := applyOfBuilds(t, &out, api.ImagePlace{}, `echo "${2#--platform=linux/} ${3#--tag=}"`, "")
		first := a.builds.due[0].Build
		second := *first
		second.Tag, a.builds.due, a.p.Stdout = "b", nil, io.Discard
		set := deploy.Set{Name: "shop"}
		for i, word := range strings.Fields(tt.units) {
			tag, asks, _ := strings.Cut(word, ":")
			text := fmt.Appendf(nil, "[Container]\nImage=%s\n[X-Cluster]\nMachineMetadata=%s\n", tag, strings.ReplaceAll(asks, ",", " "))
			set.Files = append(set.Files, deploy.NewFile(unit.Name(fmt.Sprintf("u%d.service", i)), tag, text))
		}
		builds := []*builder.Build{first}
		if strings.Contains(tt.units, "b:") {
			builds = append(builds, &second)
		}
		err := a.builds.plan(t.Context(), builds, set, deploy.Cluster{})
		if err == nil {
			err = a.builds.run(t.Context())
		}
		if refused := err != nil && strings.Contains(err.Error(), tt.want); !refused && (err != nil || out.String() != tt.want) {
			t.Errorf("%s: got %q, %v; want %q", tt.name, &out, err, tt.want)
		}
	}
}

func TestLostImageIsBuiltAgain(t *testing.T) {
	a := applyOfBuilds(t, io.Discard, api.ImagePlace{Has: true}, ":", "")
	builds := []*builder.Build{a.builds.due[0].Build}
	set := deploy.Set{Name: "shop", Files: []deploy.File{deploy.NewFile("a.service", "a", []byte("[Container]\nImage=a\n"))}}
	if err := a.builds.run(t.Context()); err != nil {
		t.Fatal(err)
	}
	a.builds.due = nil
	if err := a.builds.plan(t.Context(), builds, set, deploy.Cluster{}); err != nil || len(a.builds.due) != 0 {
		t.Fatalf("with its keepers, %d builds are due: %v", len(a.builds.due), err)
	}
	if _, err := rpc.Do(t.Context(), a.client, rpc.Call[api.None, api.None]{Method: "POST", Path: "/lose"},
		api.None{}); err != nil {
		t.Fatal(err)
	}
	if err := a.builds.plan(t.Context(), builds, set, deploy.Cluster{}); err != nil || len(a.builds.due) != 1 {
		t.Errorf("without them, %d builds are due: %v", len(a.builds.due), err)
	}
}

// It would be kept under the hash of the wanted one, and never be built again.
func TestBuildOfAnotherArchitectureIsRefused(t *testing.T) {
	a := applyOfBuilds(t, io.Discard, api.ImagePlace{Has: true}, ":", "SetWorkingDirectory=sub")
	builds := []*builder.Build{a.builds.due[0].Build}
	text := "[Container]\nImage=a\n[X-Cluster]\nMachineMetadata=arch=arm64\n"
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: "amd64", RootFS: v1.RootFS{Type: "layers"}})
	must(t, err)
	layer, err := random.Layer(100, types.DockerLayer)
	must(t, err)
	image, err = mutate.AppendLayers(image, layer)
	must(t, err)
	must(t, tarball.WriteToFile(filepath.Join(filepath.Dir(builds[0].Path), "image"), name.MustParseReference("localhost/built:1"), image))
	a.builds.due = nil
	must(t, a.builds.plan(t.Context(), builds, deploy.Set{Name: "shop", Files: []deploy.File{deploy.NewFile("a.service", "a", []byte(text))}}, deploy.Cluster{}))
	if err := a.builds.run(t.Context()); err == nil || !strings.Contains(err.Error(), "is for amd64, but its units need arm64") {
		t.Errorf("got %v", err)
	}
}

func TestUnitsChangeWhileImagesAreCopied(t *testing.T) {
	const warning = "clusterctl: warning: image a:latest may not survive the loss of a machine yet: 1 of 2 machines have it"
	step := func(name unit.Name, text string) deploy.Step {
		return deploy.Step{File: deploy.NewFile(name, "", []byte(text)), Action: deploy.Replace, Effect: deploy.Restarts}
	}
	migration := deploy.Plan{step("job.service", "[Service]\nType=oneshot\nExecStart=/a\n"), step("web.service", "[Unit]\nAfter=job.service\n[Service]\nExecStart=/a\n")}
	for name, tt := range map[string]struct {
		second api.ImagePlace
		plan   deploy.Plan
		want   string
	}{
		"the copy is made":     {api.ImagePlace{Has: true}, nil, "units change\nImage a:latest is kept on m1"},
		"its keeper is busy":   {api.ImagePlace{}, nil, "units change\n" + warning},
		"its keeper is silent": {api.ImagePlace{Problem: "it is suspect"}, nil, "units change\n" + warning},
		"a migration waits":    {api.ImagePlace{Has: true}, migration, "m2\nunits change\n"},
	} {
		var out strings.Builder
		a := applyOfBuilds(t, escape.To(&out), tt.second, "echo noise", "")
		a.request = oneChange()
		a.plan = tt.plan
		a.p.Quiet = true
		a.options.Wait = &await.Flags{NoBlock: true, Timeout: time.Nanosecond}
		if err := a.builds.run(t.Context()); err != nil {
			t.Fatal(err)
		}
		err := a.sendWhileCopying(t.Context())
		if got := out.String(); err != nil || !strings.Contains(got, tt.want) || strings.Contains(got, "noise") {
			t.Errorf("%s: %v\n%s", name, err, got)
		}
	}
}

func TestBuildOnATerminal(t *testing.T) {
	const prints = `printf 'WARNING: old\nSTEP 2/3: RUN make\n\033[91mcc\033[0m \033[2Ja.c'; `
	for end, want := range map[string][]string{
		"0":      {"a: WARNING: old"},
		"1":      {"WARNING: old", "STEP 2/3: RUN make", `cc \x1b[2Ja.c`},
		"Ctrl-C": {"a: WARNING: old"},
	} {
		t.Run(end, func(t *testing.T) {
			screen, exit := screentest.New(t, 60, 10), filepath.Join(t.TempDir(), "exit")
			a := applyOfBuilds(t, escape.To(screen.File), api.ImagePlace{}, prints+"trap 'exit 130' INT; until [ -s "+exit+" ]; do /bin/sleep 0.02; done; exit "+end, "")
			a.p.Stdout = io.Discard
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			ended := make(chan error, 1)
			go func() { ended <- a.builds.run(ctx) }()
			screen.Await("s  building STEP 2/3: RUN make\n  cc  [2Ja.c")
			if end == "Ctrl-C" {
				interrupt()
			} else if err := os.WriteFile(exit, []byte("now"), 0o644); err != nil {
				t.Fatal(err)
			}
			if err := <-ended; (err == nil) != (end == "0") {
				t.Errorf("the build ends with %v", err)
			}
			screen.Want(want...)
		})
	}
}

func oneChange() api.Apply {
	text := []byte("[Service]\nExecStart=/bin/true\n")
	hash := unit.HashOf(text)
	return api.Apply{Files: map[unit.Hash][]byte{hash: text}, Changes: []api.Change{{Name: "a.service", File: hash}}}
}
