package proxy

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"golang.org/x/net/websocket"

	"github.com/clusterd/clusterd/agent/volume/replica/confirm"
	"github.com/clusterd/clusterd/registry/ingress"
)

func TestAlways_EachMessageOfAWebSocketWaits(t *testing.T) {
	r := newRig(t)
	r.confirmingAlways(r.streaming())
	r.primary.answers <- nil // the handshake
	r.primary.answers <- nil
	ws, beneath := r.webSocket()
	r.wantCalls(2)
	r.check(websocket.Message.Send(ws, "order"))
	r.untilAsked(3)
	r.primary.answers <- confirm.ErrLost
	r.want(rest(beneath.NetConn()), "<reset>")
}

func TestReplicated_AWebSocketDoesNotWaitUntilItsRouteGetsAlways(t *testing.T) {
	r := newRig(t)
	streaming := r.streaming()
	r.confirming(streaming, ordersIn(1))
	_, beneath := r.webSocket()
	r.wantCalls(0)
	r.confirmingAlways(streaming)
	r.want(rest(beneath), "<close>")
}

func TestAlways_AWebSocketOutlastsAChangeOfRoutes(t *testing.T) {
	r := newRig(t)
	close(r.primary.answers) // it confirms everything
	streaming := r.streaming()
	r.confirmingAlways(streaming)
	ws, beneath := r.webSocket()
	r.route(routes{"shop.test": {streaming}, "other.test": {}})
	r.want(echo(ws), "hello")
	r.check(beneath.NetConn().(interface{ CloseWrite() error }).CloseWrite())
	r.untilNoConnections()
}

// replying is a gRPC server that sends each of some messages, and then ends its answer.
func (r *rig) replying(messages <-chan string) ingress.Instance {
	l := r.listen("127.0.0.1:0")
	server := &http.Server{Protocols: new(http.Protocols)}
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/grpc")
		for message := range messages {
			io.WriteString(w, message)
			w.(http.Flusher).Flush()
		}
		w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
	})
	server.Protocols.SetUnencryptedHTTP2(true)
	go server.Serve(l)
	r.Cleanup(func() { server.Close() })
	return instanceAt("a", l.Addr())
}

func (r *rig) callGRPC() *http.Response {
	r.Helper()
	res, err := r.h2.Post("https://shop.test/", "application/grpc", strings.NewReader("call"))
	r.check(err)
	return res
}

func TestAlways_AUnaryCallWaitsOnce(t *testing.T) {
	r := newRig(t, readsAheadToTheEnd)
	messages := make(chan string, 1)
	messages <- "reply"
	close(messages)
	r.confirmingAlways(r.replying(messages))
	r.primary.answers <- nil
	res := r.callGRPC()
	r.want(describe(res, nil)+", status "+res.Trailer.Get("Grpc-Status"), "200 reply, status 0")
	r.wantCalls(1)
}

func TestAlways_EachMessageOfAGRPCStreamWaits(t *testing.T) {
	r := newRig(t)
	messages := make(chan string, 1)
	messages <- "one"
	r.confirmingAlways(r.replying(messages))
	r.primary.answers <- nil
	res := r.callGRPC()
	first := later(func() error {
		_, err := io.ReadFull(res.Body, make([]byte, len("one")))
		return err
	})
	r.until("the first message has come", func() bool {
		if r.primary.calls.Load() == 2 && len(first) == 0 { // it came too late for the header's confirmation
			r.primary.answers <- nil
			r.check(receive(r, first))
			return true
		}
		return len(first) > 0
	})
	calls := r.primary.calls.Load()
	messages <- "two"
	close(messages)
	r.untilAsked(calls + 1)
	r.primary.answers <- confirm.ErrLost
	r.want(describe(res, nil)+", status "+res.Trailer.Get("Grpc-Status"), "200, status 14")
}

func TestAlways_WhatResetsAWebSocket(t *testing.T) {
	for name, change := range map[string]func(*rig, ingress.Instance){
		"its instance dies": func(r *rig, _ ingress.Instance) { r.confirmingAlways(r.named("other")) },
		"its stretch ends": func(r *rig, streaming ingress.Instance) {
			r.options = options{"shop.test": confirmedIn(2)}
			r.shop(streaming)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			close(r.primary.answers) // it confirms everything
			streaming := r.streaming()
			r.confirmingAlways(streaming)
			_, beneath := r.webSocket()
			change(r, streaming)
			r.want(rest(beneath.NetConn()), "<reset>")
		})
	}
}
