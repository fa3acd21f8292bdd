package machine

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestRecordFollowsAddressesWithoutChurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var has atomic.Pointer[string]
		changed, reports := make(chan struct{}, 1), make(chan string, 10)
		go followAddresses(t.Context(), changed, func() (all, noCarrier []netip.Prefix, _ error) {
			for text := range strings.FieldsSeq(*has.Load()) {
				text, unplugged := strings.CutPrefix(text, "!")
				all = append(all, netip.MustParsePrefix(text))
				if unplugged {
					noCarrier = append(noCarrier, netip.MustParsePrefix(text))
				}
			}
			return all, noCarrier, nil
		}, func(all, noCarrier []string) {
			reports <- strings.Join(append([]string{strings.Join(all, " ")}, noCarrier...), " !")
		})
		for _, step := range []struct {
			name, has string
			lasts     time.Duration
			want      string
		}{
			{"the first address", "192.0.2.1/24", time.Minute, "192.0.2.1/24"},
			{"a new one counts at once", "192.0.2.1/24 2001:db8::1/64", time.Second, "2001:db8::1/64 192.0.2.1/24"},
			{"a short loss", "192.0.2.1/24", 5 * time.Second, ""},
			{"its return", "2001:db8::1/64 192.0.2.1/24", time.Minute, ""},
			{"a long loss", "192.0.2.1/24", 12 * time.Second, "192.0.2.1/24"},
			{"a short loss of the carrier", "!192.0.2.1/24", 8 * time.Second, ""},
			{"the carrier is back", "192.0.2.1/24", 2 * time.Second, ""},
			{"a second loss counts anew", "!192.0.2.1/24", 8 * time.Second, ""},
			{"it lasts", "!192.0.2.1/24", 4 * time.Second, "192.0.2.1/24 !192.0.2.1/24"},
			{"a carrier counts at once", "192.0.2.1/24", time.Second, "192.0.2.1/24"},
		} {
			has.Store(&step.has)
			changed <- struct{}{}
			time.Sleep(step.lasts)
			synctest.Wait()
			got := ""
			for len(reports) > 0 {
				got += <-reports
			}
			if got != step.want {
				t.Errorf("%s: reported %q, want %q", step.name, got, step.want)
			}
		}
	})
}

func TestRecordKeepsEachNetworkOfManyAddresses(t *testing.T) {
	all := []netip.Prefix{netip.MustParsePrefix("203.0.113.9/24")}
	for i := range 100 {
		all = append(all, netip.MustParsePrefix(fmt.Sprintf("192.0.2.%d/24", i+1)), netip.MustParsePrefix(fmt.Sprintf("198.51.100.%d/32", i+1)))
	}
	if got := forRecord(all); len(got) != AddressesMax || !slices.Contains(got, "203.0.113.9/24") || !slices.Contains(got, "192.0.2.1/24") {
		t.Errorf("the record has %v", got)
	}
}
