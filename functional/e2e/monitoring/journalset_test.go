package monitoring

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/lab"
)

const journalSetFiles = `
-- shop/api.service --
[Service]
ExecStart=/bin/sh -c 'echo calm; echo before; echo Traceback; for n in 1 2 3; do sleep 0.3; echo frame $$n; done; echo over; exec sleep infinity'
[X-Cluster]
Global=yes
UpdateSettle=1s
-- later/mail.service --
[Service]
ExecStart=/bin/sh -c 'echo mail has joined; exec sleep infinity'
[X-Cluster]
UpdateSettle=1s
-- later/migrate.service --
[Service]
Type=oneshot
ExecStart=/bin/echo migrate has run
-- other.service --
[Service]
ExecStart=/bin/sh -c 'echo Traceback of a stranger; exec sleep infinity'
-- web/compose.yaml --
services:
  web:
    image: busybox
    init: true
    restart: always
    command: sh -c 'echo one >/tmp/index.html; exec httpd -f -h /tmp'
    deploy: {replicas: 2}
    x-cluster: {Route: web.test port=80}
-- functions --
follow() { (timeout 10m clusterctl journal --set shop -f -n 0; echo exit $?) >followed 2>&1 & }
visit() { for m in m1 m2; do clusterctl shell $m -- curl -sk --noproxy '*' --resolve web.test:443:127.0.0.1 https://web.test/$1; done; }
`

// TestJournalOfAnApplication reads a set's lines, a traceback on each of two machines, and the access log.
func TestJournalOfAnApplication(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "setlog", Machines: 2})
	const traceback = "before\nTraceback\nframe 1\nframe 2\nframe 3\n"
	const grep = "clusterctl journal --set shop -o cat --grep traceback -B 1 -A 3 2>/dev/null"
	console.Run(c, journalSetFiles, []console.Step{
		{"", "clusterctl start ./other.service && clusterctl apply --yes --set shop ./shop", console.AtOnce, 0, ""},
		{"each traceback is whole", grep, cluster.Soon, 0, "^" + traceback + "--\n" + traceback + "$"},
		{"the last one", grep + " -n 1", console.AtOnce, 0, "^" + traceback + "$"},
		{"units that join are followed", "follow; cp later/* shop; clusterctl apply --yes --set shop ./shop", console.AtOnce, 0, ""},
		{"", "cat followed", cluster.Soon, 0, `mail\[\d+\]: mail has joined`},
		{"", "cat followed", cluster.Soon, 0, "migrate has run"},
		{"", "grep -c 'has joined' followed", console.AtOnce, 0, "^1\n$"},
		{"until the application is destroyed", "clusterctl destroy --yes --set shop", console.AtOnce, 0, ""},
		{"", "cat followed", cluster.Soon, 0, "application shop: destroyed\nexit 0"},
		{"the access log", "clusterctl ingress enable && clusterctl apply --yes ./web", console.AtOnce, 0, ""},
		{"", "visit missing >/dev/null; clusterctl journal clusterd-ingress -g status=404 | cut -d' ' -f4 | sort -u",
			cluster.Soon, 0, "m1\nm2\n$"},
		{"an update", "sed -i s/one/two/ web/*; clusterctl apply --yes ./web 2>log; cat log", console.AtOnce, 0, "is good"},
		{"repeats no line", "sort log | uniq -d", console.AtOnce, 0, "^$"},
	})
}
