package proxy

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"golang.org/x/net/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/clusterd/clusterd/registry/ingress"
)

// streaming echoes a WebSocket at /ws, without ever closing it, and sends one event at /events.
func (r *rig) streaming() ingress.Instance {
	return r.instance("streaming", func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/ws" {
			websocket.Handler(func(c *websocket.Conn) {
				io.Copy(c, c)
				<-r.Context().Done()
			}).ServeHTTP(w, req)
			return
		}
		w.Header().Set("Content-Type", "text/event-stream")
		io.WriteString(w, "data: one\n\n")
		w.(http.Flusher).Flush()
		<-req.Context().Done()
	})
}

func (r *rig) webSocket() (_ *websocket.Conn, beneath *tls.Conn) {
	config, err := websocket.NewConfig("wss://shop.test/ws", "https://shop.test")
	r.check(err)
	beneath = r.dial(r.secure, "").(*tls.Conn)
	ws, err := websocket.NewClient(config, beneath)
	r.check(err)
	r.want(echo(ws), "hello")
	return ws, beneath
}

func echo(ws *websocket.Conn) (text string) {
	websocket.Message.Send(ws, "hello")
	if err := websocket.Message.Receive(ws, &text); err != nil {
		return "closed"
	}
	return text
}

// events returns an event stream after its first event.
func (r *rig) events(c *http.Client) io.Reader {
	res, err := c.Get("https://shop.test/events")
	r.check(err)
	r.Cleanup(func() { res.Body.Close() })
	_, err = io.ReadFull(res.Body, make([]byte, len("data: one\n\n")))
	r.check(err)
	return res.Body
}

func TestBodiesFlowBothWaysUnbuffered(t *testing.T) {
	r := newRig(t)
	r.shop(r.instance("echo", func(w http.ResponseWriter, req *http.Request) {
		http.NewResponseController(w).EnableFullDuplex()
		w.Header()["Content-Type"] = nil
		if req.URL.Path == "/length" {
			w.Header().Set("Content-Length", "4")
		}
		for lines := bufio.NewScanner(req.Body); lines.Scan(); w.(http.Flusher).Flush() {
			fmt.Fprintln(w, lines.Text())
		}
	}))
	for _, client := range []*http.Client{r.h1, r.h2} {
		for _, path := range []string{"/chunked", "/length"} {
			body, send := io.Pipe()
			go io.WriteString(send, "a\n")
			res, err := client.Post("https://shop.test"+path, "text/plain", body)
			r.check(err)
			r.want(fmt.Sprint(res.ProtoMajor == 2, res.Header["Content-Type"]), fmt.Sprint(client == r.h2, " []"))
			lines := bufio.NewScanner(res.Body)
			lines.Scan()
			r.want(lines.Text(), "a")
			io.WriteString(send, "b\n")
			send.Close()
			lines.Scan()
			r.want(lines.Text(), "b")
			res.Body.Close()
		}
	}
}

func TestKilledClientLeavesNoSocket(t *testing.T) {
	r := newRig(t, func(p *Proxy) { p.limits.grace = 10 * time.Millisecond })
	r.shop(r.streaming())
	_, beneath := r.webSocket()
	beneath.NetConn().Close()
	events := r.dial(r.secure, "GET /events HTTP/1.1\r\nHost: shop.test\r\n\r\n")
	events.Read(make([]byte, 1))
	events.Close()
	r.untilLogged("status=101")
	r.untilLogged(`path="/events"`)
	r.untilNoConnections()
}

type echoService struct {
	testpb.UnimplementedTestServiceServer
}

func (echoService) UnaryCall(ctx context.Context, in *testpb.SimpleRequest) (*testpb.SimpleResponse, error) {
	grpc.SetTrailer(ctx, metadata.Pairs("caller", metadata.ValueFromIncomingContext(ctx, "x-real-ip")[0]))
	return &testpb.SimpleResponse{Payload: in.Payload}, nil
}

func (echoService) FullDuplexCall(stream testpb.TestService_FullDuplexCallServer) error {
	for {
		in, err := stream.Recv()
		if err != nil || string(in.Payload.Body) == "stop" {
			return status.Error(codes.Aborted, "as asked")
		}
		stream.Send(&testpb.StreamingOutputCallResponse{Payload: in.Payload})
	}
}

func TestGRPC(t *testing.T) {
	r := newRig(t)
	server, l := grpc.NewServer(), r.listen("127.0.0.1:0")
	testpb.RegisterTestServiceServer(server, echoService{})
	go server.Serve(l)
	defer server.Stop()
	refusing, _ := r.unanswered("refusing")
	r.shop(refusing, instanceAt("shop", l.Addr()))
	conn, err := grpc.NewClient("passthrough:///"+r.secure, grpc.WithNoProxy(), grpc.WithAuthority("shop.test"),
		grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{InsecureSkipVerify: true})))
	r.check(err)
	defer conn.Close()
	client := testpb.NewTestServiceClient(conn)
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()

	for range 3 {
		var trailer metadata.MD
		out, err := client.UnaryCall(ctx, &testpb.SimpleRequest{Payload: &testpb.Payload{Body: make([]byte, 1<<20)}}, grpc.Trailer(&trailer))
		r.want(fmt.Sprint(len(out.GetPayload().GetBody()), trailer["caller"], err), "1048576 [127.0.0.1] <nil>")
	}
	_, err = client.EmptyCall(ctx, &testpb.Empty{}) // its answer has only trailers
	r.want(status.Code(err).String(), "Unimplemented")

	say := func(stream testpb.TestService_FullDuplexCallClient, text string) string {
		stream.Send(&testpb.StreamingOutputCallRequest{Payload: &testpb.Payload{Body: []byte(text)}})
		out, err := stream.Recv()
		return string(out.GetPayload().GetBody()) + status.Convert(err).Message()
	}
	stream, err := client.FullDuplexCall(ctx)
	r.check(err)
	r.want(say(stream, "one")+", "+say(stream, "two")+", "+say(stream, "stop"), "one, two, as asked")

	stream, err = client.FullDuplexCall(ctx)
	r.check(err)
	r.want(say(stream, "one"), "one")
	server.Stop()
	_, err = stream.Recv()
	r.want(status.Code(err).String(), "Unavailable") // the code at which clients call again

	r.route(routes{"shop.test": nil})
	_, err = client.EmptyCall(ctx, &testpb.Empty{})
	r.want(status.Code(err).String(), "Unavailable")
}
