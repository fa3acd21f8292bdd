package server

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/delivery"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/status/attention"
)

// echoURL accepts every URL, and fails each delivery with the URL in capitals.
func echoURL(_ context.Context, r delivery.Request) (delivery.Result, error) {
	if r.CheckOnly {
		return delivery.Result{Kind: "webhook"}, nil
	}
	return delivery.Result{Failure: strings.ToUpper(r.URL)}, nil
}

func TestReceivers(t *testing.T) {
	r := newRig(t)
	admin, addition := r.as(pki.Admin, "ann"), monitorcalls.NewReceiver{URL: "hunter2"}
	if _, err := rpc.Do(r.ctx, r.as(pki.Operator, "otto"), rpc.At(monitorcalls.AddReceiverCall, "phone"),
		addition); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("an operator adds a receiver: %v", err)
	}
	for i := range monitorcalls.ReceiversMax + 1 {
		if _, err := rpc.Do(r.ctx, admin, rpc.At(monitorcalls.AddReceiverCall, fmt.Sprint("r", i)),
			addition); (err == nil) != (i < monitorcalls.ReceiversMax) {
			t.Fatalf("receiver %d: %v", i, err)
		}
	}
	if err := rpc.Send(r.ctx, admin, rpc.At(monitorcalls.TestReceiverCall, "r1"),
		api.None{}); !strings.Contains(fmt.Sprint(err), "HUNTER2") {
		t.Errorf("the sender did not get the URL: %v", err)
	}
	if rec, _ := r.cache.Get(registry.ReceiverKey("r1")); strings.Contains(string(rec.Value), "hunter2") {
		t.Errorf("the URL is not sealed: %q", rec.Value)
	}
	for _, name := range []string{"r1", "r2", "r3"} {
		r.put(registry.NotifiedKey(name), &registry.Notified{Failure: "down; wait"})
	}
	must(t, rpc.Send(r.ctx, admin, rpc.At(monitorcalls.RemoveReceiverCall, "r2"), api.None{}))
	if added, err := rpc.Do(r.ctx, admin, rpc.At(monitorcalls.AddReceiverCall, "r3"), addition); err != nil ||
		!added.Replaced {
		t.Errorf("replace: %v, %v", added, err)
	}
	found := attention.OfReceivers(r.ctx, r.as(pki.Viewer, "vera"))
	if len(found) != 1 || found[0].About+" "+found[0].What+"; "+found[0].Next != "receiver r1 gets no notifications: down; wait" {
		t.Errorf("a viewer finds %v", found)
	}
	if found := attention.OfReceivers(r.ctx, r.deployer("shop")); len(found) != 0 {
		t.Errorf("a deployer finds %v", found)
	}
}

func TestReceiversAreMuted(t *testing.T) {
	r := newRig(t)
	admin := r.as(pki.Admin, "ann")
	for _, name := range []string{"mail", "monitor", "phone"} {
		must(t, rpc.Send(r.ctx, admin, rpc.At(monitorcalls.AddReceiverCall, name),
			monitorcalls.NewReceiver{URL: "hunter2", Heartbeat: name == "monitor"}))
	}
	for _, step := range []struct {
		name           string
		lasts          time.Duration
		refusal, muted string
	}{
		{name: "nobody", lasts: time.Hour, refusal: "no receiver nobody"},
		{name: "monitor", lasts: time.Hour, refusal: "is a heartbeat"},
		{lasts: monitorcalls.MuteMax + 1, refusal: "up to 30 days"},
		{name: "phone", lasts: time.Hour, muted: "phone"},
		{lasts: monitorcalls.MuteMax, muted: "mail phone"},
		{name: "phone", muted: "mail"},
		{},
	} {
		err := rpc.Send(r.ctx, admin, monitorcalls.MuteCall, monitorcalls.Mute{Name: step.name, For: step.lasts})
		if (err == nil) != (step.refusal == "") || !strings.Contains(fmt.Sprint(err), step.refusal) {
			t.Errorf("%+v: %v", step, err)
		}
		list, err := rpc.Do(r.ctx, admin, monitorcalls.ListReceiversCall, api.None{})
		must(t, err)
		var muted []string
		for _, one := range list.Receivers {
			if !one.MutedUntil.IsZero() {
				muted = append(muted, one.Name)
			}
		}
		if strings.Join(muted, " ") != step.muted {
			t.Errorf("%+v: muted are %v", step, muted)
		}
	}
}
