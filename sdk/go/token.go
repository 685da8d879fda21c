package tanda

import "context"

// TokenFunc returns an access token (a JWT) from the application's identity provider. A client calls
// it to log in, and again when half of the token's remaining lifetime has passed. It may return the
// same token. It must return when ctx ends, which happens after at most 10 s.
type TokenFunc func(ctx context.Context) (string, error)
