"""Model instances, as Django's Redis cache stores them. See run.py."""
import datetime
import sys

import django
from django.conf import settings
from django.core.cache.backends.redis import RedisSerializer
from django.db import models

settings.configure()
django.setup()


class Customer(models.Model):
    name = models.TextField()
    email = models.TextField()
    token = models.TextField()
    created_at = models.DateTimeField()
    status = models.TextField()
    note = models.TextField()

    class Meta:
        app_label = "shop"


for line in sys.stdin:
    rows = [row.split(",") for row in line.strip().split("|")]
    customers = [Customer(int(f[0]), *f[1:4], datetime.datetime.fromtimestamp(int(f[4]), datetime.timezone.utc), *f[5:]) for f in rows]
    print(RedisSerializer().dumps(customers).hex())
