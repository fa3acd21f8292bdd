package hollow

import (
	"bufio"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/web"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

// BenchmarkScaleWeb times the first drawing of the web page's views with 100,000 units on 1,000
// machines. The floor is the API's list of all units.
func BenchmarkScaleWeb(b *testing.B) {
	machines, units := min(1000, machinesMax()), min(100_000, unitsMax())
	client := newDirectory(b, machines, units).viewer()
	sessions, code := web.NewLocal(client, func() {})
	token, err := sessions.Redeem(b.Context(), code)
	check(b, err)
	page := httptest.NewUnstartedServer(nil)
	page.Config.Handler = web.Handler(web.Config{Origin: "http://" + page.Listener.Addr().String(), Sessions: sessions})
	page.Start()
	defer page.Close()
	median := func(f func()) time.Duration {
		took := make([]time.Duration, 5)
		for i := range took {
			begun := time.Now()
			f()
			took[i] = time.Since(begun)
		}
		return quantile(took, 0.5)
	}
	floor := median(func() {
		_, err := client.Units(b.Context())
		check(b, err)
	})
	t := newTable("view\ttook\tto a list of all units\tsize")
	for _, path := range []string{"/", "/units", "/machines/" + string(machineID(1))} {
		var drawn string
		took := median(func() { drawn = firstDrawing(b, page.URL+path, token) })
		if !strings.Contains(drawn, " running") {
			b.Fatalf("%s shows %s", path, drawn)
		}
		t.row("%s\t%v\t%.2f\t%d kB", path, took.Round(time.Millisecond), took.Seconds()/floor.Seconds(), len(drawn)/1000)
	}
	t.print(b)
}

func (d *directory) viewer() *api.Client {
	authority, err := pki.ParseAuthority(d.ca, d.key)
	check(d, err)
	cert, key, err := authority.NewCertificate(pki.Identity{Cluster: clusterID, Role: pki.Viewer, Name: "vera"}, nil, time.Now())
	check(d, err)
	credentials, err := pki.NewCredentials(d.ca, cert, key)
	check(d, err)
	client, err := api.Dial("https://"+d.address, credentials.ClientTLS(pki.Control))
	check(d, err)
	d.Cleanup(func() { client.Close() })
	return client
}

// firstDrawing returns the data of a view's first event.
func firstDrawing(b *testing.B, url, token string) string {
	request, err := http.NewRequestWithContext(b.Context(), "GET", url, nil)
	check(b, err)
	request.Header = http.Header{"Accept": {"text/event-stream"}, "Authorization": {"Bearer " + token}}
	response, err := http.DefaultClient.Do(request)
	check(b, err)
	defer response.Body.Close()
	events := bufio.NewReader(response.Body)
	_, _ = events.ReadString('\n') // the next read repeats an error
	data, err := events.ReadString('\n')
	check(b, err)
	return data
}
