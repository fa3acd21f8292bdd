package server

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/declare"
	"github.com/clusterd/clusterd/registry/store/backup"
)

var lanDeclaration = declare.Declaration{Kind: declare.EntryPoint, Name: "https", Meaning: "allow=10.0.0.0/8"}

func (r *rig) hasDeclarations(client *api.Client, want ...declare.Declaration) {
	r.t.Helper()
	if list, err := rpc.Do(r.ctx, client, declare.ListCall, api.None{}); err != nil ||
		!slices.Equal(list.Declarations, want) {
		r.t.Fatalf("got %v, %v; want %v", list, err, want)
	}
}

func TestDeclarationsAreReadByDeployers(t *testing.T) {
	r := newRig(t)
	must(t, rpc.Send(r.ctx, r.client, declare.ChangeCall, lanDeclaration))
	deployer := r.deployer("shop")
	if err := rpc.Send(r.ctx, deployer, declare.ChangeCall,
		declare.Declaration{Kind: declare.EntryPoint, Name: "https"}); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("a deployer's removal: %v", err)
	}
	r.hasDeclarations(deployer, lanDeclaration)
}

func TestDeclarationsOutliveDisableAndRestore(t *testing.T) {
	r := newRig(t)
	must(t, rpc.Send(r.ctx, r.client, declare.ChangeCall, lanDeclaration))
	must(t, rpc.Send(r.ctx, r.client, ingress.DisableCall, api.None{}))
	r.hasDeclarations(r.client, lanDeclaration)
	saved, _ := r.cache.View().Get(registry.DeclarationsKey)
	cluster := registry.Record{Key: registry.ClusterKey, Value: registry.Encode(&registry.Cluster{Id: testCluster})}
	var b backup.Cluster
	b.Records = []registry.Record{saved, cluster}
	ops, _, err := b.Restored(time.Now())
	must(t, err)
	restored := newRig(t)
	restored.write(ops[0])
	restored.hasDeclarations(restored.client, lanDeclaration)
}

func TestDeclarationsAreChecked(t *testing.T) {
	r := newRig(t)
	r.put(registry.DeclarationsKey, &registry.Declarations{Meanings: map[string]string{"snippet large": strings.Repeat("x", declare.BytesMax)}})
	for want, d := range map[string]declare.Declaration{
		"may have 65536": lanDeclaration,
		"not a name":     {Kind: declare.Snippet, Name: "a b", Meaning: declare.Harmless},
	} {
		if err := rpc.Send(r.ctx, r.client, declare.ChangeCall, d); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v: got %v, want %q", d, err, want)
		}
	}
	must(t, rpc.Send(r.ctx, r.client, declare.ChangeCall, declare.Declaration{Kind: declare.Snippet, Name: "large"}))
	r.hasDeclarations(r.client)

	r.write(registry.Op{Key: registry.DeclarationsKey, Value: []byte("damaged")})
	if list, err := rpc.Do(r.ctx, r.client, declare.ListCall, api.None{}); err == nil {
		t.Errorf("a damaged record is read as %v", list)
	}
}

func TestAClientThatIgnoresDeclarationsIsWarned(t *testing.T) {
	for composeFile, want := range map[string]bool{"": true, "compose.yaml": false} {
		r := newFrontendRig(t)
		must(t, rpc.Send(r.ctx, r.client, declare.ChangeCall, lanDeclaration))
		request := releaseOf("web.service", fronted("shop", "Route=a.example"))
		request.ComposeFile = composeFile
		answer, err := api.ReleaseCall.At("shop").Do(r.ctx, r.client, request)
		must(t, err)
		if strings.Contains(fmt.Sprint(answer.Notes), "ingress declare") != want {
			t.Errorf("from %q, the notes are %q", composeFile, answer.Notes)
		}
	}
}
