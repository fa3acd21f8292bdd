package space

// DiskForecast is the space that a machine has for volumes, whether or not it has made its pool yet.
type DiskForecast struct {
	PlainBytes int64 `json:"plainBytes"` // free for a volume outside the pool
	UsedBytes  int64 `json:"usedBytes"`  // by the data in the pool
	TotalBytes int64 `json:"totalBytes"` // free in the pool, if it grows as far as it can
	InFile     bool  `json:"inFile"`     // the pool is in a file; otherwise programs see all of TotalBytes
	FairShare  bool  `json:"share"`      // as in Demand
}

// VisibleFreeBytes returns the free space that a program can count on in the pool, if its unit reserves
// reservedBytes with DataFree=.
func (f DiskForecast) VisibleFreeBytes(reservedBytes int64) int64 {
	if !f.InFile {
		return f.TotalBytes
	}
	demand := Demand{FairShare: f.FairShare, ReservedBytes: []int64{reservedBytes}}
	return min(demand.TargetFreeBytes(f.UsedBytes, f.TotalBytes), f.TotalBytes)
}
