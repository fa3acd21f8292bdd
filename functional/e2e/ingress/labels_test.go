package ingress

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

// In guardedProject, ann's password is "password". The service sso lets only bob in.
const guardedProject = `name: office
services:
  sso:
    image: busybox
    command: sh -c 'echo /:bob:secret >/tmp/conf; exec httpd -f -p 9091 -h /etc -c /tmp/conf'
    x-cluster: &common {Publish: true, UpdateSettle: 0}
    init: true
    labels:
      caddy: sso.example
      caddy.reverse_proxy: "{{upstreams 9091}}"
      caddy.tls: internal
      caddy_1: www.open.example
      caddy_1.redir: https://open.example{uri} permanent
      traefik.http.middlewares.sso.forwardauth.address: http://sso:9091/passwd?rd=%2F
  web:
    image: busybox
    command: sh -c 'httpd -p 81 -h /; exec httpd -f -p 80 -h /etc'
    x-cluster: *common
    init: true
    labels:
      traefik.http.services.etc.loadbalancer.server.port: 80
      traefik.http.services.root.loadbalancer.server.port: 81
      traefik.http.middlewares.zip.compress: true
      traefik.http.middlewares.users.basicauth.users: ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=
      traefik.http.middlewares.staff.chain.middlewares: zip,users
      traefik.http.routers.a.rule: Host("open.example")
      traefik.http.routers.a.service: etc
      traefik.http.routers.b.rule: Host("open.example") && PathPrefix("/etc/")
      traefik.http.routers.b.service: root
      traefik.http.routers.b.middlewares: staff
      traefik.http.routers.c.rule: Host("wiki.example")
      traefik.http.routers.c.service: etc
      traefik.http.routers.c.middlewares: sso
      traefik.http.routers.d.rule: Host("lan.example")
      traefik.http.routers.d.service: etc
      traefik.http.routers.d.middlewares: lan@file
`

func TestLabelsKeepTheirGuards(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "labels", Machines: 1}))
	dir := c.DirWith(map[string]string{"compose.yaml": guardedProject})
	c.Ctl("ingress", "enable")
	c.Ctl("ingress", "declare", "publish", "on-request")
	c.Ctl("ingress", "declare", "middleware", "lan@file", "allow=192.0.2.0/24")
	c.Ctl("apply", "--yes", "--unprotect=lan.example,wiki.example", dir) // open.example has the same port
	v := website.Visit(c, "10.77.0.11", true)
	answers := func(address string, status int) {
		t.Helper()
		c.Eventually(fmt.Sprint(address, " answers ", status), cluster.Soon, func() (string, bool) {
			answer, err := v.Client.Get("https://" + address)
			if err != nil {
				return err.Error(), false
			}
			defer answer.Body.Close()
			if answer.StatusCode == http.StatusOK && status != http.StatusOK {
				t.Fatalf("%s is served", address)
			}
			return answer.Status, answer.StatusCode == status
		})
	}
	answers("open.example/passwd", http.StatusOK)
	answers("open.example/etc/passwd", http.StatusUnauthorized)
	answers("ann:password@open.example/etc/passwd", http.StatusOK)
	answers("ann:password@wiki.example/passwd", http.StatusUnauthorized)
	answers("bob:secret@wiki.example/passwd", http.StatusOK)
	answers("www.open.example/passwd", http.StatusPermanentRedirect)
	answers("lan.example/passwd", http.StatusForbidden)
	if text := c.Ctl("cat", "office-web"); strings.Contains(text, "{SHA}") {
		t.Errorf("viewers can read a hash:\n%s", text)
	}

	c.Ctl("ingress", "declare", "middleware", "lan@file", "allow=10.77.0.0/24")
	c.Ctl("apply", "--yes", dir)
	answers("lan.example/passwd", http.StatusOK)

	c.Ctl("apply", "--yes", c.DirWith(map[string]string{"compose.yaml": strings.Replace(guardedProject, "ann:", "eve:",
		1)}))
	answers("eve:password@open.example/etc/passwd", http.StatusOK)
	answers("ann:password@open.example/etc/passwd", http.StatusUnauthorized)

	staging := c.DirWith(map[string]string{"compose.yaml": strings.ReplaceAll(guardedProject, ".example", ".test")})
	c.Ctl("apply", "--yes", "--unprotect=lan.test,wiki.test", "--as", "staging", staging)
	answers("ann:password@open.test/etc/passwd", http.StatusOK)
	answers("eve:password@open.test/etc/passwd", http.StatusUnauthorized)
	answers("bob:secret@wiki.test/passwd", http.StatusOK)
}
