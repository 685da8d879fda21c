package main

import (
	"context"
	"errors"

	"tanda.invalid/tanda"
)

// token returns a callback with the result of the latest token.set.
func token(a object) tanda.TokenFunc {
	if a["token"] == nil {
		return nil
	}
	return func(ctx context.Context) (string, error) {
		emit(object{"event": "token", "source": a["token"]})
		switch result := lookup[object](a, "token"); {
		case result["error"] != nil:
			return "", errors.New(result.string("error"))
		case result["value"] != nil:
			return result.string("value"), nil
		}
		<-ctx.Done()
		return "", ctx.Err()
	}
}
