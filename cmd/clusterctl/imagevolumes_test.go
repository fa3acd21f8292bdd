package main

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/clusterd/clusterd/registry/api"
)

// declare VARIABLE PATH... sets a variable to an endpoint at which all images have these VOLUME paths.
func declare(ts *testscript.TestScript, _ bool, args []string) {
	c := clusterOf(ts)
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", c.socket)
	}}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "cluster"})
	proxy.Transport = transport
	front := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, api.ImageVolumesCall.Path) {
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(api.ImageVolumes{Paths: args[1:]})
			return
		}
		proxy.ServeHTTP(w, r)
	})}
	socket := filepath.Join(c.dir, args[0])
	listener, err := net.Listen("unix", socket)
	ts.Check(err)
	go func() { _ = front.Serve(listener) }()
	ts.Defer(func() { _ = front.Close() })
	ts.Setenv(args[0], "--endpoint=unix://"+socket)
}
