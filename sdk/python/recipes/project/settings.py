"""The test appends the settings of the recipe."""

import os

SECRET_KEY = "test"
TIME_ZONE = "UTC"
INSTALLED_APPS = ["shop"]
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "HOST": os.environ["PGHOST"],
        "NAME": "postgres",
        "USER": "postgres",
        "CONN_MAX_AGE": int(os.environ.get("CONN_MAX_AGE", "0")),
    },
    "reports": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"},
}
