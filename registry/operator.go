package registry

import "time"

// IsRevoked says whether one of the person's certificates was revoked, alone or with the whole name.
func (o *Operator) IsRevoked(c *OperatorCertificate) bool {
	return c.GetRevokedUnixMs() != 0 || c.GetIssuedUnixMs() <= o.GetRevokedUnixMs()
}

// IsValid says whether one of the person's certificates gives rights at a moment.
func (o *Operator) IsValid(c *OperatorCertificate, now time.Time) bool {
	return !o.IsRevoked(c) && !c.IsExpired(now)
}

// IsExpired says whether the certificate's time is over.
func (c *OperatorCertificate) IsExpired(now time.Time) bool {
	return now.After(time.UnixMilli(c.GetExpiresUnixMs()))
}

// LastRevocationUnixMs is when a certificate of the person was last revoked; 0: none ever was.
func (o *Operator) LastRevocationUnixMs() int64 {
	last := o.GetRevokedUnixMs()
	for _, c := range o.GetCertificates() {
		last = max(last, c.GetRevokedUnixMs())
	}
	return last
}
