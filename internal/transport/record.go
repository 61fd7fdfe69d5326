package transport

import "time"

// RecordRequest returns a request that stores the record of a job's run under key, for the given time. token
// is that of the job's lock during the run, and value must begin with {"token":TOKEN followed by a comma.
//
// A plain SET would let a paused holder overwrite a later run's record. So the master keeps a record with a
// larger token, and also one with the same token unless finished is true. It then replies Held, as it does
// for any other data.
func RecordRequest(key, value string, token Token, finished bool, life time.Duration) Request {
	return Request{Op: OpRecord, Name: key, Value: value, Token: token, Lapsed: finished, TTL: life}
}
