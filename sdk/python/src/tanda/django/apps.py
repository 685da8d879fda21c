from django.apps import AppConfig


class TandaConfig(AppConfig):
    name = "tanda.django"
    label = "tanda"
