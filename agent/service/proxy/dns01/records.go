package dns01

import (
	"context"
	"fmt"
	"slices"

	"github.com/libdns/libdns"

	"github.com/clusterd/clusterd/registry/ingress"
)

// recordTracker is a provider as certmagic wants it. It has the cluster remember each record for as
// long as that may exist. It passes on whole names: certmagic's zone is the one that resolvers know,
// which with split-horizon DNS is not the provider's.
type recordTracker struct {
	provider provider
	order    Order
	existing []ingress.TXTRecord
}

// providerError tells the errors of a recordTracker from certmagic's own.
type providerError struct{ error }

func recordOf(zone string, record libdns.Record) ingress.TXTRecord {
	return ingress.TXTRecord{Name: libdns.AbsoluteName(record.RR().Name, zone), Value: record.RR().Data}
}

func (k *recordTracker) AppendRecords(ctx context.Context, zone string, all []libdns.Record) ([]libdns.Record, error) {
	for _, record := range all {
		if err := k.add(ctx, recordOf(zone, record)); err != nil {
			return nil, providerError{err}
		}
	}
	return all, nil
}

func (k *recordTracker) DeleteRecords(ctx context.Context, zone string, all []libdns.Record) ([]libdns.Record, error) {
	for _, record := range all {
		k.remove(ctx, recordOf(zone, record))
	}
	return all, nil
}

func (k *recordTracker) add(ctx context.Context, record ingress.TXTRecord) error {
	if !record.IsPlain() {
		return fmt.Errorf("the name %q has special characters; correct the CNAME record that leads there", record.Name)
	}
	k.existing = append(k.existing, record)
	k.existing = k.existing[max(0, len(k.existing)-ingress.TXTRecordsMax):]
	if err := k.order.Remember(ctx, k.existing); err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, CallMax)
	defer cancel()
	err := k.provider.add(limited, record)
	if err != nil { // it may have made the record all the same
		k.remove(context.WithoutCancel(ctx), record)
	}
	return err
}

// remove fails no order. A record that stays is tried again by the host's next order.
func (k *recordTracker) remove(ctx context.Context, record ingress.TXTRecord) {
	limited, cancel := context.WithTimeout(ctx, CallMax)
	defer cancel()
	err := k.provider.remove(limited, record)
	if err == nil {
		k.existing = slices.DeleteFunc(k.existing, func(other ingress.TXTRecord) bool { return other == record })
		err = k.order.Remember(ctx, k.existing)
	}
	if err != nil {
		k.order.Log.Warn("TXT record not removed", "name", record.Name, "error", err)
	}
}
