package output

import (
	"context"
	"time"
)

type zoneKey struct{}

// WithZone returns a context for a command whose reader is in another time zone than this process, as a browser is.
func WithZone(ctx context.Context, zone *time.Location) context.Context {
	return context.WithValue(ctx, zoneKey{}, zone)
}

// ReadersTime is [LocalTime] in the zone of [WithZone], if the context has one.
func ReadersTime(ctx context.Context, t time.Time, layout string) string {
	if zone, has := ctx.Value(zoneKey{}).(*time.Location); has && !t.IsZero() {
		return t.In(zone).Format(layout)
	}
	return LocalTime(t, layout)
}
