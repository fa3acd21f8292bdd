package functional

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// serveToMachines returns the address at which the machines reach a handler.
func (c *cluster) serveToMachines(handler http.HandlerFunc) string {
	listener, err := c.lab.Listen()
	c.check(err)
	server := &http.Server{Handler: handler}
	go func() { _ = server.Serve(listener) }()
	c.Cleanup(func() { server.Close() })
	return listener.Addr().String()
}

// installNewestRestic keeps the system's as /usr/bin/restic~.
func (c *cluster) installNewestRestic(machine string) {
	c.bring(machine, "restic", needs.Built(c, "../bin/restic-newest/restic", "bin/restic-newest"))
	c.must(machine, "install", "--backup", "/root/restic", "/usr/bin/restic")
}

const backupSecretFunctions = `-- functions --
use() {
  printf 'RESTIC_REPOSITORY=%s\nRESTIC_PASSWORD=%s\nAWS_ACCESS_KEY_ID=KEY\nAWS_SECRET_ACCESS_KEY=HIDDEN\n' $1 ${2:-horse} |
    clusterctl secret set ${3:-backup} --timeout 1m 2>&1
}
warnings() { echo "warnings: $(grep warning)."; }
set -o pipefail
`

// TestBackupSecretIsTried uses the newest restic, which by itself retries a wrong key for 15 minutes.
func TestBackupSecretIsTried(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "mistyped", Machines: 1})
	c.installNewestRestic("m1")
	s3 := "s3:http://" + c.serveToMachines(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/silent") {
			<-r.Context().Done()
		}
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, "<Error><Code>SignatureDoesNotMatch</Code>",
			"<Message>The request signature we calculated does not match</Message></Error>")
	})
	const reason = "signature we calculated"
	files := backupSecretFunctions + "-- posts.container --\n" + backedUpUnit("Volume=posts:/data", "UpdateSettle=1s")
	c.types(files, []typed{
		{"a secret that can never work", "use b2:bucket horse offsite", atOnce, 0, "warning: .* is none of"},
		{"a mistyped key", "use " + s3 + "/bucket", atOnce, 0, "warning: .*fails on machine m1: .*" + reason},
		{"", "clusterctl start --timeout 2m posts.container", atOnce, 0, "not checked .*" + reason},
		{"", "clusterctl volume backups", atOnce, 1, reason},
		{"", "timeout 100 clusterctl volume backup --all", atOnce, 1, reason},
		{"its correction", "use /var/backups/repo | warnings", atOnce, 0, `warnings: \.`},
		{"", "timeout 100 clusterctl volume backup posts", atOnce, 0, "backed up"},
		{"a wrong password", "use /var/backups/repo mule", atOnce, 0, "warning: "},
		{"", "timeout 100 clusterctl volume backup posts", atOnce, 1, "wrong password"},
		{"a silent server", "use " + s3 + "/silent", atOnce, 0, "warning: .*did not answer"},
		{"", "clusterctl status; true", soon, 0, "being tried with the new one"},
		{"a running backup takes a correction", "use /var/backups/repo", atOnce, 0, ""},
		{"", "timeout 100 clusterctl volume backup posts", atOnce, 0, "backed up"},
	})
}

const privateImageFiles = `-- shop/compose.yaml --
services:
  db: {image: "HOST/private:1", command: sleep infinity, stop_signal: SIGKILL, network_mode: none}
-- mac/compose.yaml --
services:
  web: {image: "HOST/foreign:1"}
-- units/web.container --
[Container]
Image=HOST/foreign:1
-- limited.container --
[Container]
Image=HOST/limited:1
-- functions --
on_m1() { clusterctl lab shell m1 -- sh -ec "$*"; }
login() { echo $1 | clusterctl image login HOST --username AWS --password-stdin; }
aws_does() { on_m1 "echo '$1' >/usr/local/bin/aws; chmod +x /usr/local/bin/aws"; }
`

// privateImages returns an image registry with an image for this architecture, and one for another.
func (c *cluster) privateImages() http.Handler {
	images := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	server := httptest.NewServer(images)
	defer server.Close()
	base, err := lab.Busybox(c.Context())
	c.check(err)
	for repository, architecture := range map[string]string{"private": runtime.GOARCH, "foreign": "mips64"} {
		config, err := base.ConfigFile()
		c.check(err)
		config.Architecture = architecture
		config.Config = v1.Config{Env: []string{"PATH=/bin"}, Volumes: map[string]struct{}{"/db": {}}}
		image, err := mutate.ConfigFile(base, config)
		c.check(err)
		ref, err := name.ParseReference(server.Listener.Addr().String() + "/" + repository + ":1")
		c.check(err)
		c.check(remote.Write(ref, image))
	}
	return images
}

// renewalRecipe returns the manual's units for passwords that expire, as files of an archive.
func (c *cluster) renewalRecipe() (files string) {
	page, err := os.ReadFile("../cmd/manual/pages/reference/images.md")
	c.check(err)
	for _, m := range regexp.MustCompile("# (registry-login.*)\n([^`]*)").FindAllStringSubmatch(string(page), -1) {
		files += "-- renewal/" + m[1] + " --\n" + m[2]
	}
	return regexp.MustCompile(`REGISTRY=.*`).ReplaceAllString(files, "REGISTRY=HOST")
}

func TestPrivateImages(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "privateimg", Machines: 1})
	images := c.privateImages()
	var valid atomic.Pointer[string]
	valid.Store(new("first"))
	var limited atomic.Int32
	host := c.serveToMachines(func(w http.ResponseWriter, r *http.Request) {
		switch _, password, _ := r.BasicAuth(); {
		case strings.Contains(r.URL.Path, "/limited/"):
			limited.Add(1)
			w.WriteHeader(http.StatusTooManyRequests)
		case password == *valid.Load():
			images.ServeHTTP(w, r)
		default:
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			fmt.Fprintf(w, `{"errors": [{"code": "DENIED", "message": "the token %s has expired"}]}`, password)
		}
	})
	c.script("m1", `printf '[Registry %s]\nInsecure=plaintext\n' `+host+` >>/etc/nsrun/registries.conf`)
	files := strings.ReplaceAll(privateImageFiles+c.renewalRecipe(), "HOST", host)
	began := time.Now()
	c.types(files, []typed{
		{"a rate limit", "clusterctl start --no-block limited.container", atOnce, 0, ""},
		{"no login", "clusterctl apply -y --no-block shop", atOnce, 0, "log in: clusterctl image login"},
		{"", "clusterctl status shop-db; true", soon, 0, "log in: clusterctl image login"},
		{"a wrong one", "login wrong", atOnce, 0, `warning: .*the token \*\*\* has expired`},
		{"the right one", "login first", atOnce, 0, `Login for [^\n]*\n$`},
		{"a VOLUME that no plan saw is kept", "clusterctl exec shop-db touch /db/rows", time.Minute, 0, ""},
		{"", "clusterctl restart --timeout 1m shop-db && clusterctl exec shop-db ls /db", atOnce, 0, "rows"},
		{"", "clusterctl apply -y --timeout 1m shop && clusterctl exec shop-db ls /db", atOnce, 0, "rows"},
		{"another architecture", "clusterctl apply --dry-run mac", atOnce, 5, "made for mips64"},
	})
	most := 2 + 2*int(time.Since(began)/(30*time.Second))
	if got := int(limited.Load()); got == 0 || got > most {
		t.Errorf("%d requests despite the rate limit, want 1 to %d", got, most)
	}
	valid.Store(new("second"))
	c.types(files, []typed{
		{"the recipe", "aws_does 'echo second' && clusterctl apply -y --timeout 1m renewal", atOnce, 0, ""},
		{"", "clusterctl apply --dry-run units", soon, 5, "made for mips64"},
		{"a failure keeps the login", "aws_does false; on_m1 systemctl start registry-login", soon, 1, "failed"},
		{"", "clusterctl apply -y --no-block mac", atOnce, 5, "made for mips64"},
		{"", "clusterctl apply -y --no-block --pull units", atOnce, 5, "made for mips64"},
		{"with an emulator", "echo PodmanArgs=--platform=linux/mips64 >>units/web.container", atOnce, 0, ""},
		{"", "clusterctl apply --dry-run units", atOnce, 8, ""},
	})
}
