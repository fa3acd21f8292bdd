package etcd_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/etcd"
	"github.com/clusterd/clusterd/registry/store/storetest"
)

// TestDial_NobodyThere: calls end within their bound, with ErrNoAnswer, the
// endpoints and why the connection failed.
func TestDial_NobodyThere(t *testing.T) {
	t.Parallel()
	endpoints := []string{fmt.Sprintf("127.0.0.1:%d", storetest.FreePort()), fmt.Sprintf("127.0.0.1:%d", storetest.FreePort())}
	conn, err := etcd.Dial(endpoints, &tls.Config{InsecureSkipVerify: true})
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	store := etcd.NewStore(conn, etcd.DefaultPrefix)
	ctx := t.Context()
	for name, do := range map[string]func() error{
		"read":       func() error { _, err := store.Range(ctx, registry.Everything()); return err },
		"write":      func() error { _, err := store.Commit(ctx, nil, []registry.Op{{Key: "a"}}); return err },
		"grant":      func() error { _, err := store.Grant(ctx, 0, time.Minute); return err },
		"keep-alive": func() error { _, err := store.KeepAlive(ctx, 1); return err },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			began := time.Now()
			err := do()
			if !errors.Is(err, registry.ErrNoAnswer) {
				t.Fatalf("got %v, want ErrNoAnswer", err)
			}
			for _, part := range append(endpoints, "connection refused", "check") {
				if !strings.Contains(err.Error(), part) {
					t.Errorf("%q doesn't say %q", err, part)
				}
			}
			if took := time.Since(began); took > 20*time.Second {
				t.Errorf("took %v", took)
			}
		})
	}
	// A client that calls while all of them restart is answered when one is back, if there is time.
	for name, do := range map[string]func(context.Context) error{
		"read": func(ctx context.Context) error { _, err := store.Range(ctx, registry.Everything()); return err },
		"write": func(ctx context.Context) error {
			_, err := store.Commit(ctx, nil, []registry.Op{{Key: "a"}})
			return err
		},
	} {
		t.Run("a shorter deadline of a "+name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
			defer cancel()
			err := do(ctx)
			if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "connection refused") {
				t.Errorf("got %v, want the context's error and what the connection failed of", err)
			}
		})
	}
}

// A gate that has another address says nothing more at the old one, and closes nothing.
func TestDial_AFormerEndpointIsLeftAtOnce(t *testing.T) {
	t.Parallel()
	former, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { former.Close() })
	secure := httptest.NewUnstartedServer(nil) // for its certificate
	secure.EnableHTTP2 = true
	secure.StartTLS()
	t.Cleanup(secure.Close)
	begun := make(chan struct{}, 1)
	server := grpc.NewServer(grpc.Creds(credentials.NewTLS(secure.TLS)), grpc.UnknownServiceHandler(func(_ any, call grpc.ServerStream) error {
		begun <- struct{}{}
		<-call.Context().Done()
		return nil
	}))
	go server.Serve(former)
	t.Cleanup(server.Stop)

	conn, err := etcd.Dial([]string{former.Addr().String()}, &tls.Config{InsecureSkipVerify: true})
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	watch, err := conn.Watch.Watch(ctx)
	must(t, err)
	<-begun
	conn.SetEndpoints([]string{fmt.Sprintf("127.0.0.1:%d", storetest.FreePort())})
	if _, err := watch.Recv(); status.Code(err) != codes.Unavailable {
		t.Errorf("a watch at the former endpoint ends with %v, want it to be told to try again", err)
	}
}
