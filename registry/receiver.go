package registry

// The prefixes of [Receiver] and [Notified] records.
const (
	ReceiversPrefix = "receivers/"
	NotifiedPrefix  = "notified/"
)

func ReceiverKey(name string) string { return ReceiversPrefix + name }
func NotifiedKey(name string) string { return NotifiedPrefix + name }
