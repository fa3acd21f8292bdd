package handler

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
)

// Route is a call and its handler.
type Route struct {
	api.Spec
	// Prefixes are the prefixes under which the path is served.
	Prefixes []string
	// In and Out are values of the call's types, for its description; nil stands for api.None.
	In, Out any
	// Statuses are those of a good answer, for its description; nil: they follow from the call.
	Statuses []int
	// Handle answers the call. It returns an error only if it has not begun an answer.
	Handle func(*Request) error
	// Read returns the response to the call without parameters, for code in this process. Only the routes
	// that contribute to the list of problems have it. It doesn't check the caller's role.
	Read func(context.Context, control.Caller) (any, error)
}

// JSON is the route of a call that is answered with one value.
func JSON[In, Out any](call rpc.Call[In, Out], handle func(*Request, In) (*Out, error)) Route {
	return Stream(call, func(r *Request, in In) error {
		out, err := handle(r, in)
		if err != nil {
			return err
		}
		return r.answer(out)
	})
}

// Action is the route of a call whose answer has no content.
func Action[In any](call rpc.Call[In, api.None], handle func(*Request, In) error) Route {
	return Stream(call, func(r *Request, in In) error {
		err := handle(r, in)
		if err == nil {
			r.Writer.WriteHeader(http.StatusNoContent)
		}
		return err
	})
}

// Stream is the route of a call whose handler writes the answer, or takes the connection over.
func Stream[In, Out any](call rpc.Call[In, Out], handle func(*Request, In) error) Route {
	return Raw(call, func(r *Request) error {
		var in In
		if _, none := any(&in).(*api.None); !none {
			if err := r.decode(&in, api.Spec(call)); err != nil {
				return err
			}
		}
		return handle(r, in)
	})
}

// Raw is the route of a call whose handler also reads the body.
func Raw[In, Out any](call rpc.Call[In, Out], handle func(*Request) error) Route {
	return Route{Spec: api.Spec(call), Prefixes: []string{api.PathPrefix}, In: example[In](), Out: example[Out](), Handle: handle}
}

func example[T any]() any {
	var zero T
	if _, none := any(zero).(api.None); none {
		return nil
	}
	return zero
}

// Status is the route of a call that is answered from a recent snapshot.
func Status[Out any](e *control.Env, call rpc.Call[api.None, Out], answer func(*status.Snapshot, *http.Request) (*Out, error)) Route {
	return JSON(call, func(r *Request, _ api.None) (*Out, error) {
		p, err := recentSnapshot(e, r)
		if err != nil {
			return nil, err
		}
		return answer(p, r.Request)
	})
}

func recentSnapshot(e *control.Env, r *Request) (*status.Snapshot, error) {
	p, err := e.Recent(r.Context())
	if err == nil && e.Notice != nil {
		p.Notice = e.Notice()
	}
	return p, err
}

// UnitList is Status for a list of units, which is sent while it is made.
func UnitList(e *control.Env, call rpc.Call[api.None, api.Units], answer func(*status.Snapshot, *http.Request) (*unitstatus.UnitList, error)) Route {
	return Raw(call, func(r *Request) error {
		p, err := recentSnapshot(e, r)
		if names := r.URL.Query()["name"]; err == nil && (len(names) == 0 || len(names) > smallUnitsMax || slices.ContainsFunc(names, isPattern)) {
			err = r.AwaitListTurn()
		}
		if err != nil {
			return err
		}
		list, err := answer(p, r.Request)
		if err == nil {
			writeUnits(r.Content(), list)
		}
		return err
	})
}

func isPattern(name string) bool { return strings.ContainsAny(name, "*?[") }

// writeUnits writes the JSON of list.Collect. A write fails only if the client is gone.
func writeUnits(w io.Writer, list *unitstatus.UnitList) {
	empty, _ := json.Marshal(api.Units{Units: []api.Unit{}, Stale: list.Stale, Notice: list.Notice}) // it always has a JSON form
	inside := bytes.IndexByte(empty, '[') + 1
	var text bytes.Buffer
	text.Write(empty[:inside])
	encoder, comma := json.NewEncoder(&text), ""
	var u api.Unit // one for all: its address escapes
	for u = range list.Units {
		text.WriteString(comma)
		if err := encoder.Encode(&u); err != nil {
			return // the client finds the list cut short
		}
		text.Truncate(text.Len() - len("\n"))
		if comma = ","; text.Len() >= stallBytes/2 {
			if _, err := text.WriteTo(w); err != nil {
				return
			}
		}
	}
	text.Write(append(empty[inside:], '\n'))
	_, _ = text.WriteTo(w)
}

func (r *Request) answer(value any) error {
	_ = json.NewEncoder(r.Content()).Encode(value) // past this, only the client can be gone
	return nil
}
