package convert

import "testing"

func TestWhatNamesResolveTo(t *testing.T) {
	const (
		scraper  = ", metrics: {image: 'prom/prometheus:v2'}"
		sentinel = ", watch: {image: 'redis:7', command: redis-sentinel /s.conf}"
		direct   = "app: {image: a, deploy: {replicas: 3, endpoint_mode: dnsrr}}"
	)
	for _, c := range []struct{ services, want string }{
		{direct + scraper, "EndpointMode=dnsrr | app resolves to its containers' own | !no effect | !tasks.app"},
		{"app: {image: a, scale: 3}" + scraper, "!EndpointMode | SeesReplicas=yes | for metrics, the name"},
		{"app: {image: a, scale: 3}, front: {image: haproxy}", "!SeesReplicas | if front is to see each"},
		{"app: {image: a, scale: 3}", "!resolves"},
		{"app: {image: a}" + scraper, "!resolves | SeesReplicas=yes"},
		{"app: {image: a, deploy: {replicas: 3, endpoint_mode: vip}}, b: {image: envoy}", "!resolves | !no effect"},
		{"app: {image: a, deploy: {endpoint_mode: other}}", "write vip or dnsrr"},
		{"db: {image: redis}, app: {image: a}" + sentinel, "EndpointMode=dnsrr | db resolves | !app resolves"},
		{"db: {image: redis, deploy: {endpoint_mode: vip}}" + sentinel, "!EndpointMode"},
		{"db: {image: redis}, s: {image: redis, command: --sentinel announce-hostnames yes}", "!EndpointMode"},
		{"db: {image: redis}, sentinel: {image: sentinel-dashboard}", "!EndpointMode"},
	} {
		checkOutcome(t, c.services, converted(t, "services: {"+c.services+"}"), c.want)
	}
}
