package relay

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
)

// control is a control machine that describes each call. Its stream has one table, and then hangs.
func control(t *testing.T, revision int) *httptest.Server {
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == api.PathPrefix+ingress.FollowCall.Path {
			w.Header().Set("Content-Type", api.MediaLines)
			fmt.Fprintf(w, "{\"revision\":%d}\n", revision)
			w.(http.Flusher).Flush()
			<-r.Context().Done()
			return
		}
		body, _ := io.ReadAll(r.Body)
		fmt.Fprint(w, r.Method, " ", r.RequestURI, " ", string(body), r.Header.Get("Clusterd-For"))
	}))
	t.Cleanup(s.Close)
	return s
}

func relayTo(controls ...*httptest.Server) *Relay {
	return &Relay{TLS: controls[0].Client().Transport.(*http.Transport).TLSClientConfig, Endpoints: func() (all []string) {
		for _, s := range controls {
			all = append(all, s.URL)
		}
		return all
	}}
}

func TestOnlyCallsOfTheIngressPass(t *testing.T) {
	dead := control(t, 0)
	dead.Close()
	relay := relayTo(dead, control(t, 1))
	for path, want := range map[string]string{
		"/ingress/proxy/keys/a%2Fb?c=d":      `200 PUT /clusterd/v1/ingress/proxy/keys/a%2Fb?c=d {"a":1}`,
		"/ingress":                           "403",
		"/ingress/proxyx":                    "403",
		"/ingress/proxy/../../units":         "403",
		"/ingress/proxy/%2e%2e/%2E%2E/units": "403",
		"/ingress/proxy/..%2f..%2funits":     "403",
	} {
		call, w := httptest.NewRequest("PUT", api.PathPrefix+path, strings.NewReader(`{"a":1}`)), httptest.NewRecorder()
		call.Header.Set("Clusterd-For", "root")
		relay.ServeHTTP(w, call)
		got := fmt.Sprint(w.Code)
		if w.Code == http.StatusOK {
			got += " " + w.Body.String()
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}
}

func TestSilentStreamEndsAndTheNextIsElsewhere(t *testing.T) {
	socket := t.TempDir() + "/s"
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: relayTo(control(t, 1), control(t, 2))}
	go server.Serve(l)
	defer server.Close()
	client, _ := api.Dial("unix://"+socket, nil) // the endpoint is well-formed
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var got []string
	for range 2 {
		for table, err := range rpc.Lines(ctx, client, ingress.FollowCall, api.None{}, "follow") {
			if got = append(got, fmt.Sprint(table.Revision, " ", err)); table.Revision == 2 {
				break
			}
		}
	}
	if all, want := strings.Join(got, ", "), "1 <nil>, 0 follow: unexpected EOF; try again, 2 <nil>"; all != want {
		t.Errorf("got %s, want %s", all, want)
	}
}
