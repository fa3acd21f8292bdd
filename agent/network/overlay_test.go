package network

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

var shopSlice = Overlay("shop.network", Prefix{10<<24 | 48<<16, 28}, []Prefix{{10<<24 | 48<<16, 25}}, false, 1420)

func TestAwait(t *testing.T) {
	d := Definitions(t.TempDir())
	works := func(it bool) bool { return it }
	synctest.Test(t, func(t *testing.T) {
		if _, err := d.Await(shopSlice.Name, time.Second, works); !strings.Contains(fmt.Sprint(err), "clusterd-overlay.service") {
			t.Errorf("without a definition: %v", err)
		}
		time.AfterFunc(time.Second, func() { must(t, d.Put(shopSlice)) })
		if n, err := d.Await(shopSlice.Name, time.Minute, works); err != nil || n.ID != shopSlice.ID || !n.SameOverlay(shopSlice) {
			t.Errorf("got %+v, %v", n, err)
		}
	})
}

func TestFullSlice(t *testing.T) {
	_, err := shopSlice.Choose("web", 0, func(Address) string { return "other" })
	if !errors.Is(err, ErrFull) || !strings.Contains(err.Error(), "subnet 10.48.0.0/28, which has space for 13") {
		t.Errorf("got %v", err)
	}
}

// TestHostsOnAnOverlay: a line there would hide the service address of its name.
func TestHostsOnAnOverlay(t *testing.T) {
	member := func(name string, a Address) Record {
		return Record{ID: name, Name: name, Host: name + "host", Endpoints: []Endpoint{{Network: shopSlice.ID, Address: a, Aliases: []string{"www"}, Overlay: true}}}
	}
	web, db := member("web", shopSlice.Gateway+1), member("db", shopSlice.Gateway+2)
	if got, want := web.Hosts("127.0.0.1\tlocalhost\n", []Record{web, db}), "127.0.0.1\tlocalhost\n10.48.0.2\twebhost\t# nsrun\n"; got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestWhoIsEnclosed(t *testing.T) {
	s := State{Nets: []Named{{ID: "back", Internal: true}, {ID: "shop"}, {ID: "local", Internal: true}}}
	back, shop, local := Endpoint{Network: "back", Overlay: true}, Endpoint{Network: "shop", Overlay: true}, Endpoint{Network: "local"}
	for _, c := range []struct {
		on   []Endpoint
		want bool
	}{
		{[]Endpoint{back}, true}, {[]Endpoint{local, back}, true},
		{[]Endpoint{back, shop}, false}, {[]Endpoint{{}, back}, false}, {[]Endpoint{local}, false},
	} {
		if text := attached(s, []Record{{Endpoints: c.on}}); strings.Contains(text, Enclosed) != c.want {
			t.Errorf("%+v: got %q", c.on, text)
		}
	}
}
