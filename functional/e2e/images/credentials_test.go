package images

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
	"github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
)

// serveToMachines returns the address at which the machines reach a handler.
func serveToMachines(c *cluster.Cluster, handler http.HandlerFunc) string {
	listener, err := c.Lab.Listen()
	c.Check(err)
	server := &http.Server{Handler: handler}
	go func() { _ = server.Serve(listener) }()
	c.Cleanup(func() { server.Close() })
	return listener.Addr().String()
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
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "mistyped", Machines: 1})
	storage.InstallNewestRestic(c, "m1")
	s3 := "s3:http://" + serveToMachines(c, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/silent") {
			<-r.Context().Done()
		}
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, "<Error><Code>SignatureDoesNotMatch</Code>",
			"<Message>The request signature we calculated does not match</Message></Error>")
	})
	const reason = "signature we calculated"
	files := backupSecretFunctions + "-- posts.container --\n" + storage.BackedUpUnit("Volume=posts:/data", "UpdateSettle=1s")
	console.Run(c, files, []console.Step{
		{"a secret that can never work", "use b2:bucket horse offsite", console.AtOnce, 0, "warning: .* is none of"},
		{"a mistyped key", "use " + s3 + "/bucket", console.AtOnce, 0, "warning: .*fails on machine m1: .*" + reason},
		{"", "clusterctl start --timeout 2m posts.container", console.AtOnce, 0, "not checked .*" + reason},
		{"", "clusterctl volume backups", console.AtOnce, 1, reason},
		{"", "timeout 100 clusterctl volume backup --all", console.AtOnce, 1, reason},
		{"its correction", "use /var/backups/repo | warnings", console.AtOnce, 0, `warnings: \.`},
		{"", "timeout 100 clusterctl volume backup posts", console.AtOnce, 0, "backed up"},
		{"a wrong password", "use /var/backups/repo mule", console.AtOnce, 0, "warning: "},
		{"", "timeout 100 clusterctl volume backup posts", console.AtOnce, 1, "wrong password"},
		{"a silent server", "use " + s3 + "/silent", console.AtOnce, 0, "warning: .*did not answer"},
		{"", "clusterctl status; true", cluster.Soon, 0, "being tried with the new one"},
		{"a running backup takes a correction", "use /var/backups/repo", console.AtOnce, 0, ""},
		{"", "timeout 100 clusterctl volume backup posts", console.AtOnce, 0, "backed up"},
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
func privateImages(c *cluster.Cluster) http.Handler {
	images := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	server := httptest.NewServer(images)
	defer server.Close()
	base, err := lab.Busybox(c.Context())
	c.Check(err)
	for repository, architecture := range map[string]string{"private": runtime.GOARCH, "foreign": "mips64"} {
		config, err := base.ConfigFile()
		c.Check(err)
		config.Architecture = architecture
		config.Config = v1.Config{Env: []string{"PATH=/bin"}, Volumes: map[string]struct{}{"/db": {}}}
		image, err := mutate.ConfigFile(base, config)
		c.Check(err)
		ref, err := name.ParseReference(server.Listener.Addr().String() + "/" + repository + ":1")
		c.Check(err)
		c.Check(remote.Write(ref, image))
	}
	return images
}

// renewalRecipe returns the manual's units for passwords that expire, as files of an archive.
func renewalRecipe(c *cluster.Cluster) (files string) {
	page, err := os.ReadFile("cmd/manual/pages/reference/images.md")
	c.Check(err)
	for _, m := range regexp.MustCompile("# (registry-login.*)\n([^`]*)").FindAllStringSubmatch(string(page), -1) {
		files += "-- renewal/" + m[1] + " --\n" + m[2]
	}
	return regexp.MustCompile(`REGISTRY=.*`).ReplaceAllString(files, "REGISTRY=HOST")
}

func TestPrivateImages(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "privateimg", Machines: 1})
	images := privateImages(c)
	var valid atomic.Pointer[string]
	valid.Store(new("first"))
	var limited atomic.Int32
	host := serveToMachines(c, func(w http.ResponseWriter, r *http.Request) {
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
	c.Script("m1", `printf '[Registry %s]\nInsecure=plaintext\n' `+host+` >>/etc/nsrun/registries.conf`)
	files := strings.ReplaceAll(privateImageFiles+renewalRecipe(c), "HOST", host)
	began := time.Now()
	console.Run(c, files, []console.Step{
		{"a rate limit", "clusterctl start --no-block limited.container", console.AtOnce, 0, ""},
		{"no login", "clusterctl apply -y --no-block shop", console.AtOnce, 0, "log in: clusterctl image login"},
		{"", "clusterctl status shop-db; true", cluster.Soon, 0, "log in: clusterctl image login"},
		{"a wrong one", "login wrong", console.AtOnce, 0, `warning: .*the token \*\*\* has expired`},
		{"the right one", "login first", console.AtOnce, 0, `Login for [^\n]*\n$`},
		{"a VOLUME that no plan saw is kept", "clusterctl exec shop-db touch /db/rows", time.Minute, 0, ""},
		{"", "clusterctl restart --timeout 1m shop-db && clusterctl exec shop-db ls /db", console.AtOnce, 0, "rows"},
		{"", "clusterctl apply -y --timeout 1m shop && clusterctl exec shop-db ls /db", console.AtOnce, 0, "rows"},
		{"another architecture", "clusterctl apply --dry-run mac", console.AtOnce, 5, "made for mips64"},
	})
	most := 2 + 2*int(time.Since(began)/(30*time.Second))
	if got := int(limited.Load()); got == 0 || got > most {
		t.Errorf("%d requests despite the rate limit, want 1 to %d", got, most)
	}
	valid.Store(new("second"))
	console.Run(c, files, []console.Step{
		{"the recipe", "aws_does 'echo second' && clusterctl apply -y --timeout 1m renewal", console.AtOnce, 0, ""},
		{"", "clusterctl apply --dry-run units", cluster.Soon, 5, "made for mips64"},
		{"a failure keeps the login", "aws_does false; on_m1 systemctl start registry-login", cluster.Soon, 1, "failed"},
		{"", "clusterctl apply -y --no-block mac", console.AtOnce, 5, "made for mips64"},
		{"", "clusterctl apply -y --no-block --pull units", console.AtOnce, 5, "made for mips64"},
		{"with an emulator", "echo PodmanArgs=--platform=linux/mips64 >>units/web.container", console.AtOnce, 0, ""},
		{"", "clusterctl apply --dry-run units", console.AtOnce, 8, ""},
	})
}
