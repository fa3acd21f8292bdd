package ingress

import (
	"encoding/json"
	"net/netip"
	"reflect"
	"strings"
	"testing"
)

func TestNestedRoutesAreReadWholeAndWrittenPlain(t *testing.T) {
	const (
		stopped = `"path":"/a","stopped":true,"instances":[]`
		serving = `"path":"/a","instances":[{"unit":"web.service","machine":"a","address":"192.0.2.1:80"}]`
		guard   = `,"passwords":"ann:hash"`
	)
	instances := []Instance{{InstanceID: InstanceID{"web.service", "a"}, Address: netip.MustParseAddrPort("192.0.2.1:80")}}
	for sent, want := range map[string]Route{
		serving: {},
		stopped + `,"withOptions":{` + serving + guard + `}`: {Passwords: "ann:hash"},
		stopped + `,"withOptions":{` + stopped + guard + `},"withConfirm":{` + serving + guard + `,"confirm":true}`: {
			Passwords: "ann:hash", Confirm: true,
		},
		stopped + `,"withConfirm":{` + stopped + `,"confirm":true,"confirmAlways":true},` +
			`"withNeeds":{` + serving + `,"needs":5,"confirm":true,"confirmAlways":true}`: {
			Confirm: true, ConfirmAlways: true,
		},
	} {
		want.Path = "/a"
		want.Instances = instances
		var got Route
		if err := json.Unmarshal([]byte("{"+sent+"}"), &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v", sent, got, err)
		}
		text, _ := json.Marshal(got)
		var plain routeFields
		if err := json.Unmarshal(text, &plain); err != nil || !reflect.DeepEqual(Route(plain), want) {
			t.Errorf("%s: written as %s, %v", sent, text, err)
		}
	}
}

func TestRelayedStatusSaysThatTheProxyHasGuards(t *testing.T) {
	text, err := json.Marshal(Proxy{Status: &Status{Guards: "sum"}})
	if err != nil || !strings.Contains(string(text), `"guards":"sum","hasGuards":true`) {
		t.Errorf("got %s, %v", text, err)
	}
}
