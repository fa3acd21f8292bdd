package images

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/lab"
)

const publicImageFiles = `-- functions --
inside() { clusterctl lab shell m1 -- sh -c "cd /root && $*"; }
ci() { inside clusterctl --endpoint https://10.77.0.11:7421 --cert ci.crt --key ci.key --ca ci-ca.crt "$@"; }
deploy() {
  echo "services: {db: {image: \"$1\", command: sleep ${2:-1000}, stop_signal: SIGKILL, network_mode: none,
    volumes: [{type: tmpfs, target: /db}], x-cluster: {UpdateSettle: 1s}}}" | inside 'mkdir -p shop; cat >shop/compose.yaml'
  ci apply -y --timeout 1m shop
}
`

// TestDeployerRunsPublicImages has an image registry that serves one image to anybody under the
// name public, and with a login under the name private.
func TestDeployerRunsPublicImages(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "publicimg", Machines: 1}))
	images := privateImages(c)
	var limited atomic.Bool
	host := serveToMachines(c, func(w http.ResponseWriter, r *http.Request) {
		switch _, password, _ := r.BasicAuth(); {
		case limited.Load():
			w.Header().Set("Retry-After", "3600")
			w.WriteHeader(http.StatusTooManyRequests)
		case password == "horse", strings.HasPrefix(r.URL.Path, "/v2/public/"):
			r.URL.Path = strings.Replace(r.URL.Path, "/public/", "/private/", 1)
			images.ServeHTTP(w, r)
		default:
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
		}
	})
	c.Script("m1", `printf '[Registry %s]\nInsecure=plaintext\n' `+host+` >>/etc/nsrun/registries.conf`)
	public := host + "/public:1"
	private := host + "/private:1"
	login := " login " + host + " --username me --password-stdin"
	console.Run(c, publicImageFiles, []console.Step{
		{"", "inside clusterd operator ci --role deployer --set shop && clusterctl grant --set shop --isolate", console.AtOnce, 0, ""},
		{"both logins", "echo horse | clusterctl image" + login + " && inside 'echo horse | nsrun" + login + "'", console.AtOnce, 0, ""},
		{"and a cached copy", "inside nsrun pull " + private, console.AtOnce, 0, ""},
		{"admit no private image", "deploy " + private, console.AtOnce, 5, "without a login.*--run-image " + host + "/private"},
		{"a public one needs no grant", "deploy " + public, console.AtOnce, 0, "is good"},
	})
	limited.Store(true)
	console.Run(c, publicImageFiles, []console.Step{
		{"a rate limit stops no redeployment", "deploy " + public + " 2000", console.AtOnce, 0, "is good"},
		{"and no rollback", "ci rollback --yes --set shop && ci cat shop-db", console.AtOnce, 0, "sleep 1000"},
		{"a new image has to wait", "deploy " + host + "/public:2", console.AtOnce, 7, "rate limit.*try again"},
	})
	limited.Store(false)
	console.Run(c, publicImageFiles, []console.Step{
		{"a grant", "clusterctl grant --set shop --run-image " + host + "/private && deploy " + private, console.AtOnce, 0, "is good"},
	})
}
